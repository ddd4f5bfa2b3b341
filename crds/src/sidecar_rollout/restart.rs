//! The restart of one workload in a `SidecarRollout`.

use std::fmt;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::WorkloadRef;
use crate::schema;

/// A restart in progress.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Restart {
    /// The workload that restarts.
    pub workload: WorkloadRef,
    /// Reason for the restart.
    pub cause: Cause,
    /// True if the workload was broken before the restart, which returns it to an earlier image. The
    /// result of such a restart does not count toward a halt.
    #[serde(default)]
    pub rescue: bool,
    /// Current step of the restart.
    pub step: Step,
    /// Time at which the step began.
    #[schemars(schema_with = "schema::time")]
    pub since: Time,
    /// New value of the pod template's `trilby.dev/sidecar-revision` annotation.
    pub annotation: String,
    /// Value of the annotation that a rollback restores. Absent if the template had none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub previous_annotation: Option<String>,
    /// State of a sidecar before the restart. Absent if the controller cannot reach the sidecar.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub baseline: Option<Baseline>,
}

/// Reason for a restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub enum Cause {
    /// The sidecars run another image than the Helm release names.
    Image,
    /// The root certificates that the sidecars trust expire soon.
    TrustAnchors,
    /// The sidecars run the image of an aborted rollout.
    Abort,
}

/// Step of a restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub enum Step {
    /// The controller records the baseline, and waits for other actor hosts in the namespace.
    Pending,
    /// The controller writes the new annotation.
    Starting,
    /// Kubernetes replaces the pods.
    Updating,
    /// All pods are replaced, and the controller observes them.
    Verifying,
    /// The controller writes the previous annotation.
    Restoring,
    /// Kubernetes replaces the pods with pods of the previous template.
    RollingBack,
}

/// State of a sidecar, with which the health gates compare its successors.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Baseline {
    /// Control plane services to which the sidecar is connected.
    pub connections: Vec<Connection>,
    /// Components, subscriptions and actor types of the sidecar.
    pub features: Vec<String>,
    /// True if the app hosts actors or runs workflows.
    pub hosts_actors: bool,
    /// Number of calls to the Dapr API since the sidecar started.
    pub calls: i64,
    /// Number of those calls that failed with a server error.
    pub failed_calls: i64,
}

/// Connection from a sidecar to a control plane service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub enum Connection {
    /// The sidecar is connected to placement.
    Placement,
    /// The sidecar is connected to at least one scheduler replica.
    Scheduler,
}

impl fmt::Display for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Placement => "placement connection",
            Self::Scheduler => "scheduler connection",
        })
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}
