//! The Kubernetes controller for shared instances.
//!
//! A shared instance replaces the sidecars of an app. It runs daprd in separate pods that serve all
//! of the app's pods. The controller runs one shared instance for each `SharedInstance` resource.
//! It also creates that resource for workloads whose annotations request a shared instance, and
//! for API keys, whose Secrets it writes. This crate performs the I/O, and `trilby-shared-instances-core` makes the decisions.
//!
//! ```text
//! API server -> watch (one for each kind) -> Registry -> decide(app) -> reconcile -> API server
//!                                               ^                          |
//!                                 work queue ---+<--------- requeue -------+
//! ```

mod apply;
mod context;
mod controller;
pub mod convert;
#[cfg(test)]
mod fixtures;
mod flags;
mod keys;
mod reconcile;
mod start;
mod watch;

pub use context::Environment;
pub use flags::{Command, Flags};
pub use start::{StartError, start, start_with};
