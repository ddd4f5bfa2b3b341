//! Builds the daprd container and the pod patch from a pod's annotations.
//!
//! The injector applies the result to pods. The operator uses this crate to report problems in pod
//! templates. The shared-instances controller uses this crate to build the pods of an instance.
//!
//! ```text
//! plan(pod, authorize, cluster settings, namespace defaults, Components)
//!   ├─ Skip    admit the pod unchanged
//!   ├─ Deny    reject the pod, with the reason and the remedy
//!   ├─ Inject  Candidate::inject(cluster, inputs, components) ─ Injection
//!   ├─ Amend   adapt an injected pod to containers from later webhooks ─ Injection
//!   └─ Bind    Binding::bind(cluster) ─ Injection
//! ```
//!
//! [`Admission::refresh`] then handles a sidecar that was copied from another namespace or cluster.
//!
//! The `pod` module parses only the few pod fields that affect injection. The `patch` module
//! changes the pod through explicit JSON Patch operations. This design preserves fields from newer
//! Kubernetes versions.
//!
//! This crate does no I/O. The caller looks up the trust anchors, the cluster's Configuration and
//! the Components, and passes them as [`InjectionInputs`] and other arguments.

mod admission;
mod amendment;
mod app;
mod candidate;
mod components;
mod conflicts;
mod defaults;
mod environment;
mod injection;
mod keepalive;
mod listeners;
mod operations;
mod options;
mod patch;
mod pod;
#[cfg(test)]
mod reference;
mod restored;
pub mod shared;
mod shutdown;
mod sidecar;
mod sidecar_config;
mod spelling;
mod start_order;
mod volumes;
mod warning;
pub mod workload;

#[cfg(test)]
mod testing;

pub use admission::{Admission, Denial, InjectionPlan, OwnerError, Skip, plan, preview};
pub use candidate::Candidate;
pub use components::Component;
pub use conflicts::NodeDns;
pub use defaults::{Defaults, SettingOrigin, is_setting};
pub use environment::EnvironmentError;
pub use injection::Injection;
pub use listeners::Listener;
pub use options::{NO_BUILT_IN_STORE, TCP_KEEPALIVE, TOKEN_SECRETS};
pub use pod::{Metadata, Owner, PartialPod, Toleration, nullable};
pub use restored::Destination;
pub use sidecar_config::{
    Actors, InjectionInputs, Native, PullPolicy, SecurityDefaults, SidecarConfig,
    TerminationMessagePolicy,
};
pub use spelling::{misplaced, misspelt};
pub use warning::Warning;
