//! The status of a `SidecarRollout`.

use std::fmt;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Restart, WorkloadRef};
use crate::schema;

/// Progress of a rollout. The controller resumes from this status after it restarts.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SidecarRolloutStatus {
    /// Generation of the resource that this status describes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// State of the rollout.
    pub phase: Phase,
    /// Explanation of the phase.
    pub message: String,
    /// Conditions of the rollout: `Ready`, `Stalled` and `Complete`.
    #[schemars(schema_with = "schema::conditions")]
    pub conditions: Vec<Condition>,
    /// Image that is being rolled out. Empty if the controller only renews trust anchors.
    pub image: String,
    /// Image for workloads that the rollout has not reached.
    pub default_image: String,
    /// Image that was the default before `defaultImage`. Broken workloads may return to it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub previous_default_image: Option<String>,
    /// Hash of the root certificates that new pods get.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trust_anchors: Option<String>,
    /// Value of `spec.attempt` that this status describes.
    pub attempt: i32,
    /// Number of workloads that have passed the health gates with `image`.
    pub verified: i32,
    /// Number of restarts that have succeeded since the rollout began or was resumed. It determines
    /// how many workloads restart at the same time.
    pub succeeded: i32,
    /// Namespace of the restart that began last. Namespaces take turns in alphabetical order.
    pub last_namespace: String,
    /// Number of workloads in each state.
    pub workloads: Counts,
    /// Restarts in progress.
    pub restarts: Vec<Restart>,
    /// Failures that count toward a halt, with at most one entry for each namespace.
    pub recent_failures: Vec<RecentFailure>,
    /// The failure that halted the rollout.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failure: Option<WorkloadNote>,
    /// Outdated workloads that cannot restart now, with the reason. At most 100 are listed.
    pub held: Vec<WorkloadNote>,
    /// Workloads and namespaces that are not restarted again until the image or `spec.attempt`
    /// changes. New root certificates also remove the entries that are not due to a health gate.
    pub excluded: Vec<WorkloadNote>,
    /// Maintenance window of namespaces that set none, from the Helm values.
    pub default_window: String,
    /// Revision of the control plane, from the Helm values.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub control_plane_revision: Option<String>,
}

/// State of a rollout.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub enum Phase {
    /// Workloads remain, but none can restart now.
    #[default]
    Waiting,
    /// Workloads are restarting, or are about to restart.
    Progressing,
    /// A user has paused the rollout.
    Paused,
    /// Too many restarts have failed, or the status was lost.
    Halted,
    /// A user has aborted the rollout.
    Aborted,
    /// The image is the default for new pods.
    Complete,
}

/// Number of workloads in each state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(default)]
pub struct Counts {
    /// Workloads that need no restart.
    pub updated: i32,
    /// Workloads that are restarting or will restart.
    pub remaining: i32,
    /// Outdated workloads that the controller does not restart.
    pub skipped: i32,
    /// Workloads whose root certificates expire soon, and that do not restart because they are
    /// excluded, or the rollout is paused or halted. Each is also counted in another state.
    pub expiring: i32,
}

/// A failed restart that counts toward a halt.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(default)]
pub struct RecentFailure {
    /// The workload and the cause of its failure.
    pub note: WorkloadNote,
    /// Value of `status.succeeded` at the time of the failure.
    pub succeeded: i32,
}

/// A problem of a workload.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(default)]
pub struct WorkloadNote {
    /// The affected workload.
    pub workload: WorkloadRef,
    /// Machine-readable name of the problem.
    pub reason: String,
    /// Description of the problem.
    pub message: String,
}

impl fmt::Display for Phase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}
