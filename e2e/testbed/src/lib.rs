//! Runs a control plane and sidecars with mTLS, each in its own network namespace.
//!
//! The command lines work with both Trilby's and Dapr's binaries. The fault test, the parity suite
//! and the scale benchmark use this testbed. They need root, but no Kubernetes.

#![expect(
    clippy::missing_errors_doc,
    reason = "any error fails the test, so callers do not distinguish errors"
)]

mod databases;
mod directories;
mod member;
mod names;
pub mod network;
mod node;
pub mod placements;
mod sandbox;
pub mod schedulers;
mod slow_route;
mod testbed;
mod transaction;
pub mod workload;

pub use databases::{DatabaseSetup, Databases};
pub use member::Member;
pub use names::{APP_ID, APP_NAMESPACE, CONTROL_PLANE_NAMESPACE, TRUST_DOMAIN};
pub use node::{Node, port};
pub use sandbox::sandboxed;
pub use slow_route::{Link, SLOW_DEVICE, SlowRoute};
pub use testbed::{
    DEADLINE, JobStore, SHUTDOWN_DELAY_FLAG, Setup, Testbed, command_lines::JOB_PREFIX, eventually,
};
pub use transaction::Transaction;
