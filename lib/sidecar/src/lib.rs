//! Builds the daprd container and the pod patch from a pod's annotations.
//!
//! The injector applies the result. The operator uses it to report problems in pod templates, and
//! the shared-instances controller uses it to build the pods of an instance.
//!
//! ```text
//! plan(pod, authorize, cluster settings, namespace defaults)
//!   ├─ Skip    admit the pod unchanged
//!   ├─ Deny    reject the pod, with the reason and the remedy
//!   ├─ Inject  Candidate::inject(cluster, inputs, components) ─ Injection
//!   └─ Bind    Binding::bind(cluster) ─ Injection
//! ```
//!
//! A pod is read through a view of the few fields that matter (`pod`) and changed by explicit
//! patch operations (`patch`), so fields that are newer than this program survive untouched.
//! Whatever must be looked up (trust anchors, the cluster's Configuration, Components) comes in
//! as [`InjectionInputs`] and arguments.

mod admission;
mod app;
mod components;
mod defaults;
mod environment;
mod operations;
mod options;
mod patch;
mod pod;
pub mod shared;
mod shutdown;
mod sidecar;
mod sidecar_config;
mod spelling;
mod volumes;
mod warning;
pub mod workload;

#[cfg(test)]
mod testing;

pub use admission::{
    Admission, Candidate, Denial, InjectionPlan, Skip, almost_enabled, plan, preview,
};
pub use components::Component;
pub use defaults::{Defaults, Setting, Source, is_setting};
pub use environment::EnvironmentError;
pub use patch::Injection;
pub use pod::{Head, Metadata, Owner, Toleration, nullable};
pub use sidecar_config::{
    Actors, InjectionInputs, Native, PullPolicy, SecurityDefaults, SidecarConfig,
    TerminationMessagePolicy,
};
pub use spelling::{misplaced, misspelt};
pub use warning::Warning;
