//! The status of a `SharedInstance`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::schema;

/// The observed state of a shared instance.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SharedInstanceStatus {
    /// Generation of the `SharedInstance` that this status describes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Conditions of the shared instance: `Ready` (apps can call daprd), `AppReady` (daprd can call
    /// the app) and `Conflict` (another object or setting conflicts with the shared instance).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::conditions")]
    pub conditions: Option<Vec<Condition>>,
    /// Workloads whose pods use the shared instance, as `Kind/name`. At most 100 are listed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bound_workloads: Option<Vec<String>>,
    /// Number of pods that use the shared instance.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bound_pods: Option<i32>,
    /// Number of daprd pods that are ready.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ready_instances: Option<i32>,
    /// Desired number of daprd pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub desired_instances: Option<i32>,
    /// URLs at which apps reach the shared instance.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub urls: Option<Urls>,
    /// Time at which the shared instance became unused. Absent while the instance is in use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::time")]
    pub idle_since: Option<Time>,
}

/// The URLs at which apps reach a shared instance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Urls {
    /// URL of daprd's HTTP API.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub http: Option<String>,
    /// URL of daprd's gRPC API.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub grpc: Option<String>,
}
