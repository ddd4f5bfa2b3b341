//! The Kubernetes controller that moves workloads to a new sidecar image, with a canary and
//! automatic rollback. It also restarts workloads whose trust anchors expire soon. This crate
//! performs the I/O, and `trilby-rollouts-core` makes the decisions.
//!
//! ```text
//! API server -> watches -> Cluster ─┐
//! sidecars ───> samples ────────────┴─> decide -> store the status -> run the actions
//! ```

mod actions;
mod controller;
mod explain;
mod flags;
mod metrics;
mod samples;
mod start;
mod store;
mod watch;

pub use flags::Flags;
pub use start::{StartError, start, start_with};
