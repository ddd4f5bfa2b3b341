//! What is wrong with Dapr, and what to do: from facts to findings.
//!
//! ```text
//! objects of a cluster, or of files --> Facts --> check --> Report: findings, and what is not known
//!                     answers of pods --^
//! ```
//!
//! What the operator says in conditions and Events comes from the same functions, with the same
//! reasons. Nothing here reads a cluster, a file or the clock.

mod checks;
mod exceptions;
mod facts;
mod finding;
mod key;
mod pod_request;
mod report;

pub use facts::{Container, Facts, Pod, Service, Source, Workload};
pub use finding::{FileLocation, Finding};
pub use key::ObjectKey;
pub use pod_request::{PodEndpoint, PodRequest, PodResponse};
pub use report::{Ignored, Overview, Report, UnreadSource, check};
