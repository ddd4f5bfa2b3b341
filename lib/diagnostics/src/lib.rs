//! Building blocks for diagnosing a Dapr installation, without I/O.
//!
//! - [`Reason`] lists the problems that conditions, Events and `trilby check` report.
//! - [`lint`] finds the mistakes in a single Dapr resource.
//! - [`prometheus`] parses the metrics of sidecars and services.

pub mod lint;
pub mod prometheus;
mod reason;

pub use reason::{Reason, Severity};
