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
    /// the app), `Conflict` (another object or setting conflicts with the shared instance),
    /// `Exposed` (the Gateway routes to the instance; only if the app has API keys), `Isolated`
    /// (only if the instance's `NetworkPolicy` blocks traffic that a sidecar would receive) and
    /// `Limited` (only if a setting gives the app less capacity than sidecars would).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::conditions")]
    pub conditions: Option<Vec<Condition>>,
    /// Workloads whose pods use the shared instance, as `Kind/name`. At most 100 are listed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bound_workloads: Option<Vec<String>>,
    /// Number of pods that use the shared instance.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bound_pods: Option<i32>,
    /// Number of replicas that are ready.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ready_instances: Option<i32>,
    /// Desired number of replicas.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub desired_instances: Option<i32>,
    /// Label selector of the replicas. Autoscalers use it to find the metrics of the replicas.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub selector: Option<String>,
    /// URLs at which apps reach the shared instance.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub urls: Option<Urls>,
    /// URLs at which clients with API keys reach the shared instance. Absent if the app has no keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_urls: Option<Urls>,
    /// Name of the Configuration that the app's workloads last used. If only API keys remain, it
    /// still applies, so that deleting a workload does not lift the restrictions on the keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub workload_configuration: Option<String>,
    /// Processes that are connected with `trilby connect` or `trilby listen`. At most 100 are listed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub clients: Vec<Client>,
    /// Time at which the shared instance became unused. Absent while the instance is in use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::time")]
    pub idle_since: Option<Time>,
    /// Time since which the shared instance has had more capacity than the app needs. The instance
    /// shrinks five minutes later.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::time")]
    pub surplus_since: Option<Time>,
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

/// A process outside the cluster that receives the app's calls through a tunnel.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize, JsonSchema,
)]
#[serde(rename_all = "camelCase", default)]
pub struct Client {
    /// Name that the client chose for itself. It defaults to the name of the client's host.
    pub name: String,
    /// Name of the `ApiKey` that the client uses. Absent if the client uses a kubeconfig.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// True if the client receives calls instead of the app's pods, and not alongside them.
    pub replaces_pods: bool,
    /// True if the client's process accepts connections on its app port.
    pub ready: bool,
}
