//! The Dapr operator. It serves Dapr resources from Kubernetes to sidecars and manages the Services
//! in front of the sidecars.
//!
//! This crate performs the I/O. The decision logic is in `trilby-operator-core`.
//!
//! ```text
//! API server -> watch (of each kind) -> Store -> api (gRPC over mTLS) -> sidecars
//!            -> secrets, pods: caches from which the api also answers during an outage
//!            -> services (leader only): workloads and Services -> apply, delete
//!            -> status (leader only): conditions and Events about resources and pod templates
//!            -> watchdog (leader only): pods that are missing their sidecar -> Events, evict
//!            -> crd_update (leader only): updates the CRDs to this release
//!            <- webhook: Subscription conversion, validation, and their CA bundles
//! ```

pub mod api;
mod app_pods;
mod caches;
mod canaries;
mod crd_update;
mod flags;
mod function_outputs;
mod metrics;
mod namespaces;
mod object;
mod operator_replicas;
mod pods;
mod resource_log;
mod secrets;
mod services;
mod sidecars;
mod start;
mod status;
pub mod store;
mod system;
mod watch;
mod watchdog;
mod webhook;
mod workloads;

pub use caches::Caches;
pub use flags::Flags;
pub use start::{start, start_with};
