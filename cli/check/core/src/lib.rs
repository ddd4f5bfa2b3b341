//! The checks behind `trilby check` and the console. They turn facts about a cluster into findings.
//! A finding is a problem with an object, together with its severity and remedy.
//!
//! ```text
//! cluster objects or manifests --> Facts --> check --> Report: findings and unread sources
//!                  pod responses --^
//! ```
//!
//! The checks share their validation functions and finding reasons with the operator, which uses
//! them for status conditions and Events. This crate does no I/O and does not read the clock.

mod checks;
mod exceptions;
mod facts;
mod finding;
mod moves;
mod report;
mod vulnerabilities;
pub mod workflow;

pub use facts::{
    Container, FactSource, Facts, Instance, LogRequest, LoopbackPort, PodEndpoint, PodFacts,
    PodRequest, PodResponse, Service, Sharing, WorkloadFacts,
};
pub use finding::{FileLocation, Finding};
pub use moves::{Memory, Move, moves};
pub use report::{Ignored, Overview, Report, UnreadSource, check};
pub use trilby_model::ObjectKey;
