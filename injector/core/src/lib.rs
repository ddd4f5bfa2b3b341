//! What the injector decides, without doing it.
//!
//! ```text
//! review bytes ─ Review ─ admit(request, callers, cluster, defaults of the namespace)
//!                           ├─ Skip    allowed as it is
//!                           ├─ Deny    refused, with the reason and the remedy
//!                           ├─ Inject  Candidate::inject(cluster, inputs, components) ─ Injection
//!                           └─ Bind    Binding::bind(cluster) ─ Injection
//! ```
//!
//! A pod is read through a view of the few fields that matter (`pod`) and changed by explicit
//! patch operations (`patch`), so fields that are newer than this program survive untouched.
//! Whatever must be looked up (trust anchors, the cluster's Configuration, Components) comes in
//! as [`InjectionInputs`] and arguments.

mod admission;
mod app;
mod app_id;
mod callers;
mod components;
mod defaults;
mod enabled;
mod environment;
mod glob;
mod notice;
mod operations;
mod opt_in;
mod options;
mod patch;
mod pod;
mod review;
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

pub use admission::{Admission, Candidate, Denial, InjectionPlan, Skip, admit, preview};
pub use app_id::{APP_ID, AppIdError};
pub use callers::{Account, Callers, PatternError};
pub use components::{Component, is_in_scope};
pub use defaults::{Defaults, Setting, Source, is_setting};
pub use enabled::ENABLED;
pub use environment::EnvironmentError;
pub use glob::{Glob, GlobError};
pub use notice::{BarePod, Notice, PodOwner, WITHOUT_DAPR};
pub use opt_in::{OptIn, opt_in};
pub use options::Release;
pub use patch::Injection;
pub use pod::{DAPRD, Toleration};
pub use review::{GroupVersionKind, Request, Response, Review, ReviewError, UserInfo};
pub use sidecar_config::{
    Actors, InjectionInputs, Native, PullPolicy, SecurityDefaults, SidecarConfig,
    TerminationMessagePolicy,
};
pub use spelling::{misplaced, misspelt};
pub use warning::Warning;
