//! The Kubernetes controller for shared instances.
//!
//! A shared instance replaces the sidecars of an app. It runs daprd in separate pods that serve all
//! of the app's pods. The controller runs one shared instance for each `SharedInstance` resource.
//! It also creates that resource for workloads whose annotations request a shared instance, and
//! for API keys, whose Secrets it writes. This crate performs the I/O, and
//! `trilby-shared-instances-core` makes the decisions.
//!
//! ```text
//! API server -> watch (one for each kind) -> Registry -> decide(app) -> reconcile -> API server
//!                                               ^                          |
//!                                 work queue ---+<--------- requeue -------+
//! ```
//!
//! Imports point in one direction: `start`, `controller`, `reconcile`, then the modules that write
//! to the API server (`apply`, `keys`, `instance`), then `reconciler`, `context` and `error`.

mod adopt;
mod apply;
mod context;
mod controller;
mod error;
#[cfg(test)]
mod fixtures;
mod flags;
mod instance;
mod keys;
mod reconcile;
mod reconciler;
mod start;
mod watch;

pub use context::Environment;
pub use flags::Flags;
pub use start::{StartError, start, start_with};
