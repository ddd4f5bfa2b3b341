//! Shared instances: which there should be, what each is made of, and what is told of it.
//!
//! ```text
//! workloads, namespaces, SharedInstances, pods, objects -> Registry ── decide(app) -> Decision
//!                                                                          │
//!   Plan ── objects(plan, template) ── steps(wanted, seen) -> apply, delete, blocked
//!     └──── status(plan, outcome) -> the status of the SharedInstance
//! Secret -> Tokens ── step(clock, entropy, oldest pod) -> Secret
//! ```
//!
//! An instance is made for the workloads that ask for one by annotation, or by a person. What a
//! person set is never changed; an object that is not the instance's is never touched.

mod applied;
mod binding;
mod conflict;
mod decision;
mod exclusive;
#[cfg(test)]
mod fixtures;
mod function;
mod handover;
mod instance;
mod item;
mod kind;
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
pub use decision::{Action, Decision, Notice, strategy_is_ours};
pub use exclusive::ExclusiveBindings;
pub use handover::ServicePatch;
pub use kind::{BoundKind, ObjectKind};
pub use objects::{DesiredObject, Peers, TemplateInputs, objects, secret};
pub use observed::{AppKey, Counts, ObjectKey, ObservedObject};
pub use plan::Plan;
pub use registry::{Apps, Registry, Settings};
pub use source::Source;
pub use status::Outcome;
pub use tokens::{ENTROPY, RotationInputs, Tokens};

/// Who we are to the API server when we apply.
pub const FIELD_MANAGER: &str = "trilby-shared";

/// Label of the instances that were made for annotations; without it they stay.
pub const MANAGED_BY: &str = "app.kubernetes.io/managed-by";
/// Its value.
pub const MANAGER: &str = "trilby";
