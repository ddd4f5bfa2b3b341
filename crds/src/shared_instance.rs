//! The `SharedInstance` resource.
//!
//! A shared instance runs daprd in separate pods instead of as a sidecar. It serves all pods of one
//! app. The pods and workloads that use a shared instance are *bound* to it.

mod app;
mod definition;
mod pods;
mod status;

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{
    Affinity, LocalObjectReference, ResourceRequirements, Toleration, TopologySpreadConstraint,
};
use kube_core::ObjectMeta;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub(crate) use app::app_id;
pub use app::{App, Autoscaling, Idle, Service, ServiceType, Tokens};
pub(crate) use definition::definition;
pub use status::{Client, SharedInstanceStatus, Urls};

use crate::resource::resource;
use crate::schema;

/// API group of Trilby's own custom resources.
pub const GROUP: &str = "trilby.dev";

/// A `SharedInstance` runs daprd in separate pods instead of as a sidecar. It serves all pods of
/// one app. The workloads that use a shared instance are called its bound workloads.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [{
    "rule": "(has(self.spec) && has(self.spec.appId)) || (self.metadata.name.size() <= 50 \
             && self.metadata.name.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$'))",
    "message": "without spec.appId, the name is used as the app ID and must consist of at most 50 \
         lowercase letters, digits and hyphens: set spec.appId or choose another name",
}]))]
pub struct SharedInstance {
    /// Standard Kubernetes object metadata.
    #[serde(default)]
    #[schemars(schema_with = "schema::object")]
    pub metadata: ObjectMeta,
    /// Desired state of the shared instance. Omitted settings are derived from the workloads that
    /// use the instance.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-default" = {"strategy": "Deployment"}))]
    pub spec: Option<SharedInstanceSpec>,
    /// Observed state of the shared instance.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-default" = crate::status::unobserved()))]
    pub status: Option<SharedInstanceStatus>,
}

resource!(
    SharedInstance,
    "SharedInstance",
    "sharedinstances",
    "v1alpha1",
    GROUP
);

/// The desired state of a shared instance. Omitted settings are derived from the workloads that use
/// the instance.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [
    {
        "rule": "self.strategy != 'DaemonSet' || (!has(self.autoscaling) && (!has(self.replicas) \
             || self.replicas == 1 || (oldSelf.hasValue() && has(oldSelf.value().replicas) \
             && self.replicas == oldSelf.value().replicas)))",
        "optionalOldSelf": true,
        "message": "the DaemonSet strategy runs one replica on each node and cannot be scaled: set \
             replicas to 1 and remove autoscaling, or set strategy to Deployment",
    },
    {
        "rule": "has(self.appId) == has(oldSelf.appId) && (!has(self.appId) || self.appId == oldSelf.appId)",
        "message": "appId is immutable: create a SharedInstance for the new app ID and delete this one",
    },
]))]
pub struct SharedInstanceSpec {
    /// App ID that daprd runs with. Defaults to the name of the `SharedInstance`. Cannot be
    /// changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "app_id")]
    pub app_id: Option<String>,
    /// Workload kind that runs daprd: `Deployment` for replicas on any node, or `DaemonSet` for one
    /// replica on each node. A replica is one pod of the shared instance.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-default" = "Deployment"))]
    pub strategy: Option<Strategy>,
    /// App that daprd calls. Defaults to the pods that use this shared instance.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub app: Option<App>,
    /// Number of daprd replicas. Trilby adapts this field to the app's pods and load, until you,
    /// `kubectl scale` or an autoscaler set it. Remove the field to let Trilby set it again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "app::replicas")]
    pub replicas: Option<i32>,
    /// Creates an autoscaler that sets `replicas` based on load.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub autoscaling: Option<Autoscaling>,
    /// daprd settings, given as the same `dapr.io/*` annotations that configure a sidecar.
    /// `trilby.dev/api-tls-secret` is also accepted. These values override the annotations of the
    /// workloads that use this shared instance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "app::annotations")]
    pub annotations: Option<BTreeMap<String, String>>,
    /// Names of exclusive input bindings. Only one daprd replica delivers the events of such a
    /// binding to the app. List the bindings that send a copy of each event to every replica.
    /// Bindings of type `bindings.cron`, `bindings.kubernetes` and `bindings.rethinkdb.statechange`
    /// are included automatically. Do not list queues or consumer groups, which already send each
    /// event to a single replica.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "app::binding_names")]
    pub exclusive_bindings: Option<Vec<String>>,
    /// How long a call waits for a pod of the app, as a Go duration of at least `1s`. Defaults to
    /// `45s`. An invocation fails after this time. If a message or a job has waited this long and no
    /// pod listens, daprd restarts and leaves the work in the broker and the scheduler. Keep the value
    /// at least 15 seconds below the time after which the broker redelivers a message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "app::hold_timeout")]
    pub hold_timeout: Option<String>,
    /// Resource requests and limits of the daprd container. Overrides the resources set by
    /// annotations.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "pods::resources")]
    pub resources: Option<ResourceRequirements>,
    /// Resource requests and limits of the proxy container that runs next to daprd. By default, the
    /// proxy requests 10m of CPU and 32Mi of memory if daprd has resources. If a `ResourceQuota` or a
    /// `LimitRange` calls for limits, it gets 256Mi of memory and the CPU limit of daprd. These
    /// defaults are adjusted to the bounds of a `LimitRange`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "pods::resources")]
    pub proxy_resources: Option<ResourceRequirements>,
    /// Secrets used to pull the container images. Defaults to the image pull secrets of the
    /// workloads that use this shared instance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "pods::references")]
    pub image_pull_secrets: Option<Vec<LocalObjectReference>>,
    /// Priority class of the replicas. Defaults to the priority class of the oldest workload that
    /// uses this shared instance.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub priority_class_name: Option<String>,
    /// Node selector of the replicas. With the `DaemonSet` strategy, defaults to the node
    /// selector of the oldest workload that uses this shared instance.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node_selector: Option<BTreeMap<String, String>>,
    /// Tolerations of the replicas. Defaults to the tolerations of the oldest workload that uses
    /// this shared instance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "pods::tolerations")]
    pub tolerations: Option<Vec<Toleration>>,
    /// Scheduling affinity of the replicas, in the same format as in a pod spec.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "pods::affinity")]
    pub affinity: Option<Affinity>,
    /// Topology spread constraints of the replicas, in the same format as in a pod spec. By
    /// default, the replicas are spread evenly across nodes where possible.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "pods::spread")]
    pub topology_spread_constraints: Option<Vec<TopologySpreadConstraint>>,
    /// Service account of the replicas. By default, a dedicated service account is created.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub service_account_name: Option<String>,
    /// Additional annotations for the replicas. Put daprd settings in `annotations` instead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "app::pod_annotations")]
    pub pod_annotations: Option<BTreeMap<String, String>>,
    /// Additional labels for the replicas, for example to enable a cloud's workload identity.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "pods::labels")]
    pub pod_labels: Option<BTreeMap<String, String>>,
    /// Settings of the Service through which apps reach the shared instance.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service: Option<Service>,
    /// Replaces the app ID in the host name under which the Gateway exposes the app to clients with
    /// API keys. Set it if the host name is too long, or if another app already has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63), regex(pattern = "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"))]
    pub host_alias: Option<String>,
    /// Settings of the API tokens that apps use to authenticate to daprd.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tokens: Option<Tokens>,
    /// Controls when an unused shared instance is deleted. Applies only to shared instances that
    /// Trilby created for workloads or API keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub idle: Option<Idle>,
}

/// The kind of workload that runs a shared instance.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize, JsonSchema,
)]
pub enum Strategy {
    /// Runs replicas on any node.
    #[default]
    Deployment,
    /// Runs one replica on each node. The app's pods prefer the replica on their own node.
    DaemonSet,
}

// === impl SharedInstance ===

impl SharedInstance {
    /// Returns `spec.appId`, or the name of the object if that field is not set.
    pub fn app_id(&self) -> &str {
        let explicit = self.spec.as_ref().and_then(|spec| spec.app_id.as_deref());
        explicit
            .or(self.metadata.name.as_deref())
            .unwrap_or_default()
    }
}
