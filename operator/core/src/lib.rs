//! The operator's decision logic, without any I/O. This crate decides which sidecar receives which
//! resource, how secret references are resolved, and which Services must exist. The
//! `trilby-operator` crate performs the I/O.
//!
//! ```text
//! watch -> Index -> Change -> ChangeQueue (one for each stream) -> for_app(app ID) -> event
//!            |
//!            +-> list(namespace) --------------------------------> response
//!
//! Change, results of checks -> Gate -> Verdict (send or hold)
//! resource, secrets, app IDs -> StatusInputs -> StatusPlan (conditions, Events)
//! workload -> Template -> TemplateProblem -> Events
//!
//! workloads, Services -> ServiceIndex -> ServicePlan
//! pods -> PodIndex (Configurations of each app), PodPlan
//! Secret watch, reads -> SecretCache
//! pods, changed resource -> Namespace (one sidecar of each app loads it first)
//! ```

pub mod access_policy;
pub mod canary;
pub mod change;
pub mod change_queue;
pub mod denials;
pub mod function_outputs;
pub mod gate;
mod guards;
pub mod index;
pub mod loaded_guards;
pub mod modes;
pub mod pods;
pub mod protection;
pub mod resource;
pub mod rolling_restart;
pub mod rotation;
pub mod secret_cache;
mod secret_stores;
pub mod secrets;
pub mod service;
pub mod sidecar_status;
pub mod status;
pub mod template;
pub mod termination;
pub mod tokens;
pub mod validation;
pub mod watchdog;

#[cfg(test)]
mod fixtures;
