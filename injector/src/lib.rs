//! The injector: a mutating admission webhook that injects the Dapr sidecar into annotated pods.
//!
//! This crate does the I/O. `trilby-injector-core` makes the admission decisions.
//!
//! ```text
//! API server ── POST /mutate ──> webhook ── trilby-injector-core decides
//!                                  ├─ anchors     reloads the trust anchors file
//!                                  ├─ namespaces  watches namespace annotations
//!                                  ├─ mtls        watches the Configuration daprsystem
//!                                  ├─ profiles    watches Components and LimitRanges
//!                                  ├─ rollouts    gets the workload, only for pods with a shared mode
//!                                  └─ components  lists Components, only for pods that request them
//! start ── trust anchors ──> caBundle of the webhook configuration, on every change
//! retries ── after an outage ──> workloads whose pods were refused
//! ```
//!
//! An admission review makes no network calls, unless the pod requests the pluggable Components of
//! its namespace, or a Deployment's pod requests a shared instance.

mod components;
mod flags;
pub mod kubernetes;
mod metrics;
pub mod mtls;
pub mod namespaces;
pub mod profiles;
mod retries;
mod rollouts;
mod settings;
mod start;
pub mod webhook;

pub use components::Components;
pub use flags::Flags;
pub use kubernetes::Kubernetes;
pub use metrics::Metrics;
pub use rollouts::Rollouts;
pub use settings::{Settings, SettingsError};
pub use start::{StartError, start, start_with};
