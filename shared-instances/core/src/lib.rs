//! Decides which shared instances should exist, and computes their Kubernetes objects and status.
//!
//! A shared instance replaces the sidecars of an app. It runs daprd in separate pods that serve all
//! of the app's pods. App pods that use a shared instance are called bound pods. This crate holds
//! the controller's decision logic. All I/O is in `trilby-shared-instances`.
//!
//! A `SharedInstance` is either created by a user, or created by Trilby for API keys and for
//! workloads whose annotations request one. An instance that Trilby created is called a managed
//! instance. Trilby never changes fields that a user set, and never modifies objects that the
//! instance does not own.
//!
//! The modules form layers, and each layer imports only from the layers listed before it:
//!
//! 1. The basic types: `manager`, `kind`, `watched`, `settings`, `condition`, `instance`, `tokens`,
//!    `ownership`, `derived`.
//! 2. `registry` caches the watched objects. `app` is the view of one app in that cache.
//! 3. `plan` merges an app's workloads, API keys and `SharedInstance` into a [`Plan`].
//! 4. `objects` builds the Kubernetes objects of a plan, and compares them with the observed ones.
//! 5. `status` computes the status of the `SharedInstance`. `keys` computes the Secret and the
//!    status of each API key.
//! 6. `decision` selects the actions that the controller runs. [`decide`] is the entry point.

mod app;
mod condition;
mod decision;
mod derived;
#[cfg(test)]
mod fixtures;
mod instance;
mod keys;
mod kind;
mod manager;
mod objects;
mod ownership;
mod plan;
mod registry;
mod relay_keys;
mod settings;
mod status;
mod tokens;
mod watched;

pub use decision::action::{Action, Decision, Notice};
pub use decision::decide;
pub use decision::strategy::strategy_patch;
pub use keys::issue::{KeyPlan, SecretState, SecretStep};
pub use kind::{BoundKind, LocalObjectKey, ObjectKind};
pub use manager::FIELD_MANAGER;
pub use objects::applied::{AppliedObjects, Step};
pub use objects::desired::DesiredObject;
pub use objects::handover::ServicePatch;
pub use objects::inputs::{Certificate, TemplateInputs};
pub use objects::network::Network;
pub use objects::{objects, secret};
pub use ownership::{Owner, Ownership};
pub use plan::Plan;
pub use registry::exclusive::ExclusiveBindings;
pub use registry::observed::ObservedObject;
pub use registry::{Apps, Registry};
pub use relay_keys::RelayKeys;
pub use settings::{Gateway, Peers, Settings};
pub use status::Outcome;
pub use tokens::{ENTROPY_BYTES, RotationInputs, Tokens};
pub use trilby_sidecar::shared::ResourceRules;
pub use watched::WatchedKind;
