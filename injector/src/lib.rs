//! The injector: a mutating admission webhook that injects the Dapr sidecar into annotated pods.
//!
//! This crate does the I/O. `trilby-injector-core` makes the admission decisions.
//!
//! ```text
//! API server ── POST /mutate ──> webhook ── trilby-injector-core decides
//!                                  ├─ anchors     reloads the trust anchors file
//!                                  ├─ namespaces  watches namespace annotations
//!                                  ├─ mtls        watches and polls the Configuration daprsystem
//!                                  ├─ events      queues Events for the owners of skipped pods
//!                                  └─ API         lists Components, only for pods that request them
//! start ── trust anchors ──> caBundle of the webhook configuration, on change and periodically
//! ```
//!
//! An admission review makes no network calls, unless the pod requests the pluggable Components of
//! its namespace.

pub mod events;
mod flags;
pub mod kubernetes;
mod metrics;
pub mod mtls;
pub mod namespaces;
pub mod preview;
mod settings;
mod start;
pub mod webhook;

pub use flags::{Command, Flags};
pub use kubernetes::Kubernetes;
pub use metrics::Metrics;
pub use settings::{Settings, SettingsError};
pub use start::{StartError, start, start_with};
