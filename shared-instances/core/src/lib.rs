//! Decides which shared instances should exist, and computes their Kubernetes objects and status.
//!
//! A shared instance replaces the sidecars of an app. It runs daprd in separate pods that serve all
//! of the app's pods. App pods that use a shared instance are called bound pods. This crate holds
//! the controller's decision logic. All I/O is in `trilby-shared-instances`.
//!
//! ```text
//! workloads, namespaces, SharedInstances, pods, objects -> Registry ── decide(app) -> Decision
//!                                                                          │
//!   Plan ── objects(plan, template) ── steps(desired, observed) -> apply, delete, blocked
//!     └──── status(plan, outcome) -> the status of the SharedInstance
//! Secret -> Tokens ── step(clock, entropy, oldest pod) -> Secret
//! ```
//!
//! A `SharedInstance` is either created by a user, or created by Trilby for API keys and for
//! workloads whose annotations request one. An instance that Trilby created is called a managed instance. Trilby
//! never changes fields that a user set, and never modifies objects that the instance does not own.

mod applied;
mod binding;
mod condition;
mod conflict;
mod decision;
mod exclusive;
#[cfg(test)]
mod fixtures;
mod function;
mod gateway;
mod handover;
mod instance;
mod item;
mod keys;
mod kind;
mod knative;
mod object_name;
mod objects;
mod observed;
mod plan;
mod pods;
mod registry;
mod source;
mod status;
mod status_inputs;
mod tokens;
pub mod values;

pub use applied::{AppliedObjects, Step};
pub use decision::{Action, Decision, Notice, may_set_strategy};
pub use exclusive::ExclusiveBindings;
pub use gateway::{Gateway, GatewayObject};
pub use handover::ServicePatch;
pub use keys::{KeyPlan, SecretState, SecretStep};
pub use kind::{BoundKind, ObjectKind};
pub use objects::{Certificate, DesiredObject, Peers, TemplateInputs, objects, secret};
pub use observed::{AppKey, Counts, ObjectKey, ObservedObject};
pub use plan::Plan;
pub use registry::{Apps, Registry, Settings};
pub use source::WatchedKind;
pub use status::Outcome;
pub use tokens::{ENTROPY_BYTES, RotationInputs, Tokens};

/// Field manager name under which the controller writes to the API server.
pub const FIELD_MANAGER: &str = "trilby-shared";

/// Label that marks a `SharedInstance` as created by Trilby. Instances without this
/// label are never deleted automatically.
pub const MANAGED_BY: &str = "app.kubernetes.io/managed-by";
/// Value of the [`MANAGED_BY`] label on `SharedInstance`s that Trilby created.
pub const MANAGER: &str = "trilby";
