//! The `SidecarRollout` resource.

mod restart;
mod status;
mod workload;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube_core::ObjectMeta;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use restart::{Baseline, Cause, Connection, Restart, Step};
pub use status::{Counts, Phase, RecentFailure, SidecarRolloutStatus, WorkloadNote};
pub use workload::WorkloadRef;

use crate::resource::{self, resource};
use crate::shared_instance::GROUP;
use crate::{SchemaError, schema};

/// Name of the only `SidecarRollout` of a control plane. It is in the control plane's namespace.
pub const NAME: &str = "dapr";

/// Name, type and JSON path of each `kubectl get` column.
const COLUMNS: [(&str, &str, &str); 7] = [
    ("Phase", "string", ".status.phase"),
    (
        "Ready",
        "string",
        r#".status.conditions[?(@.type=="Ready")].status"#,
    ),
    ("Image", "string", ".status.image"),
    ("Updated", "integer", ".status.workloads.updated"),
    ("Remaining", "integer", ".status.workloads.remaining"),
    ("Skipped", "integer", ".status.workloads.skipped"),
    ("Message", "string", ".status.message"),
];

/// A `SidecarRollout` reports how the rollout controller moves workloads to the sidecar image of the
/// Helm release. The controller creates this resource.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [{
    "rule": "self.metadata.name == 'dapr'",
    "message": "the rollout controller uses only the SidecarRollout named dapr: edit that one instead",
}]))]
pub struct SidecarRollout {
    /// Standard Kubernetes object metadata.
    #[serde(default)]
    #[schemars(schema_with = "schema::object")]
    pub metadata: ObjectMeta,
    /// Controls for the rollout. `trilby rollout` sets these fields.
    #[serde(default)]
    pub spec: SidecarRolloutSpec,
    /// Progress of the rollout.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<SidecarRolloutStatus>,
}

resource!(
    SidecarRollout,
    "SidecarRollout",
    "sidecarrollouts",
    "v1alpha1",
    GROUP
);

/// Controls for a rollout.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SidecarRolloutSpec {
    /// If true, no further restart begins, not even for an abort or for root certificates that
    /// expire. Restarts in progress continue.
    pub paused: bool,
    /// If this is the image that is being rolled out, updated workloads return to the default image.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub aborted_image: Option<String>,
    /// Change this number to continue a halted rollout, and to retry the excluded workloads.
    pub attempt: i32,
}

pub(crate) fn definition() -> Result<CustomResourceDefinition, SchemaError> {
    let mut definition = resource::definition::<SidecarRollout>(&[])?;
    resource::set_columns(&mut definition, &COLUMNS);
    Ok(definition)
}
