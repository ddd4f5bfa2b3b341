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
    /// State of the rollout.
    pub phase: Phase,
    /// Explanation of the phase.
    pub message: String,
    /// Conditions of the rollout: `Complete`, `Progressing` and `Halted`.
    #[schemars(schema_with = "schema::conditions")]
    pub conditions: Vec<Condition>,
    /// Image that is being rolled out. Empty if the controller only renews trust anchors.
    pub image: String,
    /// Image for workloads that the rollout has not reached.
    pub default_image: String,
    /// Value of `spec.attempt` that this status describes.
    pub attempt: i32,
    /// Number of the latest wave. The canary is wave 1.
    pub wave: i32,
    /// Number of workloads that have passed the health gates with `image`.
    pub verified: i32,
    /// Number of workloads in each state.
    pub workloads: Counts,
    /// Restarts of the current wave.
    pub restarts: Vec<Restart>,
    /// The failed health gate that halted the rollout.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failure: Option<WorkloadNote>,
    /// Outdated workloads that cannot restart now, with the reason. At most 100 are listed.
    pub held: Vec<WorkloadNote>,
    /// Workloads that are not restarted again until the image or `spec.attempt` changes.
    pub excluded: Vec<WorkloadNote>,
    /// Maximum number of workloads in a wave, from the Helm values.
    pub max_wave_size: i32,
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
    /// A workload has failed a health gate.
    Halted,
    /// A user has aborted the rollout.
    Aborted,
    /// All new pods get the image.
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
