//! Decides how the injector responds to an `AdmissionReview`. This crate does no I/O.
//!
//! [`admit`] checks the kind of the object and authorizes the caller. `trilby-sidecar` then builds
//! the patch, and [`Review`] encodes the response.

mod admission;
mod callers;
mod glob;
mod notice;
mod review;

pub use admission::admit;
pub use callers::{Account, Callers, PatternError};
pub use glob::{Glob, GlobError};
pub use notice::{BarePod, Notice, PodOwner, WITHOUT_DAPR};
pub use review::{GroupVersionKind, Request, Response, Review, ReviewError, UserInfo};
