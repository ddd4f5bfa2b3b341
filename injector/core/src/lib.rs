//! Decides how the injector responds to an `AdmissionReview`. This crate does no I/O.
//!
//! [`admit`] checks the kind of the object and authorizes the caller. `trilby-sidecar` then builds
//! the patch, and [`Review`] encodes the response. [`RetrySchedule`] and [`Suspects`] decide which
//! workloads retry pod creation after an outage.

mod admission;
mod callers;
mod glob;
mod retries;
mod review;
pub mod rollout;
mod summary;
mod workload;

pub use admission::admit;
pub use callers::{Account, Callers, PatternError};
pub use glob::{Glob, GlobError};
pub use retries::{Evidence, RETRIED_AT, RetrySchedule, Suspect, Suspects};
pub use review::{GroupVersionKind, Request, Response, Review, ReviewError, UserInfo};
pub use summary::PodSummary;
pub use workload::{Kind as WorkloadKind, Workload, claimed_controller};
