//! The domain model that all services share: Dapr's annotations, app IDs, scopes, resource kinds,
//! deployment modes, and the names of the objects that belong to an app.
//!
//! This crate does no I/O.

pub mod app_id;
mod enabled;
pub mod job_list;
mod kind;
pub mod knative;
pub mod lease;
pub mod managed_fields;
pub mod mesh;
mod name;
mod opt_in;
pub mod pod;
mod quote;
mod release;
pub mod rollout;
mod scope;
pub mod service;
pub mod shared;

pub use app_id::{APP_ID, AppIdError};
pub use enabled::{ENABLED, enables_sidecar, is_known_false};
pub use kind::Kind;
pub use name::{NamespacedName, ObjectKey};
pub use opt_in::{OptIn, opt_in};
pub use quote::{printable, quoted};
pub use release::Release;
pub use scope::is_in_scope;

/// Name of the sidecar container.
pub const DAPRD: &str = "daprd";
