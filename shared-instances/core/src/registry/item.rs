//! Reduces watched Kubernetes objects to the fields that affect shared instances.

use std::sync::Arc;

use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::jiff::Timestamp;
use serde::Deserialize;
use serde_json::Value;
use sha2::{Digest, Sha256};
use trilby_crds::api_key::ApiKey;
use trilby_crds::shared_instance::SharedInstance;
use trilby_model::shared::{BOUND_TO, INSTANCE, Names};
use trilby_model::{NamespacedName, ObjectKey};
use trilby_sidecar::{Defaults, shared::ResourceRules};

use super::binding::{APP_PORT, Binding, is_app_port};
use super::exclusive::Component;
use super::network_policy::{ApiServers, Labels, UserPolicy};
use super::observed::ObservedObject;
use crate::derived::owns_replicas;
use crate::instance::{CONFIGURATION, workload_configuration};
use crate::watched::WatchedKind;

/// The preview feature with which any daprd accepts the results of a workflow worker.
pub(crate) const CLUSTERED_WORKFLOWS: &str = "WorkflowsClusteredDeployment";

/// A watched Kubernetes object, reduced to the fields that affect shared instances.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Item {
    Workload(Box<Binding>),
    Instance(Box<SharedInstance>),
    /// An `ApiKey` that is not being deleted.
    Key(Box<ApiKey>),
    /// A pod that uses a shared instance and has not finished.
    Pod {
        app_id: Box<str>,
        pod: BoundPod,
        labels: Labels,
        has_app_port: bool,
        /// The workload of the pod, unless the controller watches that workload itself.
        owner: Option<Arc<Binding>>,
    },
    /// A pod that has a sidecar instead of its default mode, and whose workload is not watched.
    FallbackPod {
        created: Timestamp,
        owner: Arc<Binding>,
    },
    Slice(Slice),
    Object {
        app_id: Box<str>,
        observed: ObservedObject,
    },
    ApiServers(ApiServers),
    /// The default mode and daprd settings that a namespace sets for its pods, and its labels.
    Namespace(Defaults, Labels),
    Configuration {
        /// Digest of the Configuration's spec.
        digest: String,
        mtls: bool,
        /// True if any daprd accepts the results of a workflow worker.
        has_clustered_workflows: bool,
        /// The limits for each daprd, by the name of their field without its prefix `max`.
        workflow_limits: Vec<(&'static str, u64)>,
    },
    Component(Box<Component>),
    NetworkPolicy(Box<UserPolicy>),
    /// The constraints of a `ResourceQuota` or a `LimitRange`.
    Resources(ResourceRules),
}

/// A pod that uses a shared instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BoundPod {
    pub(crate) created: Timestamp,
    /// True if the pod is being deleted and no longer receives requests.
    pub(crate) is_terminating: bool,
}

/// Summary of one `EndpointSlice` of a shared instance's Service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Slice {
    app_id: Box<str>,
    pub(crate) service: Box<str>,
    pub(crate) endpoints: Endpoints,
    /// Names of the pods in the slice, if they are pods of the shared instance.
    pub(crate) instance_pods: Vec<Box<str>>,
}

/// The number of endpoints of a Service, or of one of its slices.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Endpoints {
    pub(crate) ready: usize,
    /// Also counts the endpoints that are not ready or are terminating.
    pub(crate) all: usize,
}

// === impl Item ===

impl Item {
    /// Completes the item from the `earlier` version of the same object.
    pub(crate) fn inherit(&mut self, earlier: Option<&Self>) {
        if let (Self::Workload(workload), Some(Self::Workload(earlier))) = (self, earlier)
            && let (Some(service), Some(earlier)) = (&mut workload.knative, &earlier.knative)
        {
            service.inherit(earlier);
        }
    }

    /// Returns the creation time and the workload of a pod whose workload is not watched.
    pub(crate) fn owner(&self) -> Option<(Timestamp, &Arc<Binding>)> {
        match self {
            Self::Pod { pod, owner, .. } => Some((pod.created, owner.as_ref()?)),
            Self::FallbackPod { created, owner } => Some((*created, owner)),
            _ => None,
        }
    }

    pub(crate) const fn resources(&self) -> Option<&ResourceRules> {
        match self {
            Self::Resources(fields) => Some(fields),
            _ => None,
        }
    }

    /// Returns true if the item can make its app's daprd use the Configuration with this name.
    pub(crate) fn names_configuration(&self, name: &str) -> bool {
        let is_named = |found: Option<&String>| found.is_some_and(|found| found == name);
        match self {
            Self::Workload(workload) => is_named(workload.settings.get(CONFIGURATION)),
            Self::Pod {
                owner: Some(owner), ..
            } => is_named(owner.settings.get(CONFIGURATION)),
            Self::Instance(instance) => {
                let annotations = instance
                    .spec
                    .as_ref()
                    .and_then(|spec| spec.annotations.as_ref());
                is_named(annotations.and_then(|all| all.get(CONFIGURATION)))
                    || is_named(workload_configuration(instance))
            }
            _ => false,
        }
    }

    /// Returns the app that the item belongs to, or `None` if the item can affect several apps.
    pub(crate) fn app(&self, key: &ObjectKey<WatchedKind>) -> Option<NamespacedName> {
        let app_id = match self {
            Self::Workload(workload) => &workload.app_id,
            Self::Instance(instance) => instance.app_id(),
            Self::Key(api_key) => &api_key.spec.app_id,
            Self::Pod { app_id, .. } | Self::Object { app_id, .. } => app_id,
            Self::FallbackPod { owner, .. } => &owner.app_id,
            Self::Slice(slice) => &slice.app_id,
            Self::Namespace(..)
            | Self::ApiServers(_)
            | Self::Configuration { .. }
            | Self::Component(_)
            | Self::NetworkPolicy(_)
            | Self::Resources(_) => {
                return None;
            }
        };
        Some(NamespacedName::new(&key.namespace, app_id))
    }
}

/// Parses a watched object. Returns `None` if the object is malformed or irrelevant to shared
/// instances. A malformed object is not an error, because it must not block the other objects.
pub(crate) fn read(watched: WatchedKind, object: &Value) -> Option<Item> {
    let app_id = |label: &str| object["metadata"]["labels"][label].as_str().map(Box::from);
    Some(match watched {
        WatchedKind::Workloads(kind) => Item::Workload(Box::new(Binding::read(kind, object)?)),
        WatchedKind::Instances => Item::Instance(Box::new(instance(object)?)),
        WatchedKind::Pods => Item::Pod {
            app_id: app_id(BOUND_TO)?,
            pod: pod(object)?,
            labels: Labels::deserialize(&object["metadata"]["labels"]).ok()?,
            has_app_port: is_app_port(object["metadata"]["annotations"][APP_PORT].as_str()),
            owner: Binding::of_pod(object)
                .filter(|owner| Some(&owner.app_id) == app_id(BOUND_TO).as_ref())
                .map(Arc::new),
        },
        WatchedKind::FallbackPods => Item::FallbackPod {
            created: pod(object)?.created,
            owner: Arc::new(Binding::of_pod(object)?),
        },
        WatchedKind::ApiKeys => Item::Key(Box::new(key(object)?)),
        WatchedKind::EndpointSlices => Item::Slice(slice(app_id(INSTANCE)?, object)?),
        WatchedKind::ApiServers => Item::ApiServers(ApiServers::read(object)?),
        WatchedKind::Objects(kind) => Item::Object {
            app_id: app_id(INSTANCE)?,
            observed: ObservedObject::read(kind, object)?,
        },
        WatchedKind::Namespaces => namespace(&object["metadata"])?,
        WatchedKind::Configurations => configuration(&object["spec"]),
        WatchedKind::Components => Item::Component(Box::new(Component::read(object)?)),
        WatchedKind::NetworkPolicies => Item::NetworkPolicy(Box::new(UserPolicy::read(object)?)),
        WatchedKind::Quotas => Item::Resources(ResourceRules::of_quota(object)),
        WatchedKind::LimitRanges => Item::Resources(ResourceRules::of_limit_range(object)),
    })
}

fn instance(object: &Value) -> Option<SharedInstance> {
    let mut instance = SharedInstance::deserialize(object).ok()?;
    if let Some(entries) = &mut instance.metadata.managed_fields {
        entries.retain(owns_replicas);
    }
    Some(instance)
}

fn key(object: &Value) -> Option<ApiKey> {
    let mut key = ApiKey::deserialize(object).ok()?;
    key.metadata.managed_fields = None;
    key.metadata.deletion_timestamp.is_none().then_some(key)
}

fn slice(app_id: Box<str>, object: &Value) -> Option<Slice> {
    let service = object["metadata"]["labels"]["kubernetes.io/service-name"].as_str()?;
    let slice = EndpointSlice::deserialize(object).ok()?;
    let is_of_instance = Names::of(&app_id).is_ok_and(|names| names.instance() == service);
    let endpoints = if is_of_instance {
        &slice.endpoints[..]
    } else {
        &[]
    };
    let pods = endpoints
        .iter()
        .filter_map(|endpoint| endpoint.target_ref.as_ref()?.name.as_deref());
    Some(Slice {
        app_id,
        service: service.into(),
        endpoints: Endpoints {
            ready: ready_endpoints(&slice),
            all: slice.endpoints.len(),
        },
        instance_pods: pods.map(Box::from).collect(),
    })
}

/// Parses a pod that uses a shared instance. Returns `None` if the pod has finished or has no valid
/// creation time.
fn pod(pod: &Value) -> Option<BoundPod> {
    let is_finished = matches!(
        pod["status"]["phase"].as_str(),
        Some("Succeeded" | "Failed")
    );
    let created = pod["metadata"]["creationTimestamp"].as_str()?;
    let pod = BoundPod {
        created: created.parse().ok()?,
        is_terminating: pod["metadata"]["deletionTimestamp"].is_string(),
    };
    (!is_finished).then_some(pod)
}

fn ready_endpoints(slice: &EndpointSlice) -> usize {
    let ready = |endpoint: &&k8s_openapi::api::discovery::v1::Endpoint| {
        let conditions = endpoint.conditions.as_ref();
        conditions
            .and_then(|conditions| conditions.ready)
            .unwrap_or(true)
    };
    slice.endpoints.iter().filter(ready).count()
}

fn namespace(metadata: &Value) -> Option<Item> {
    let metadata = ObjectMeta::deserialize(metadata).ok()?;
    let annotations = metadata.annotations.unwrap_or_default();
    let labels = metadata.labels.unwrap_or_default();
    Some(Item::Namespace(
        Defaults::of_namespace(annotations).0,
        labels,
    ))
}

/// Summarizes the spec of a Configuration. mTLS is enabled unless the spec disables it.
fn configuration(spec: &Value) -> Item {
    let digest = Sha256::digest(spec.to_string().as_bytes());
    let half = digest
        .first_chunk()
        .map_or(0, |half| u64::from_be_bytes(*half));
    let limit = |field| {
        let limit = spec["workflow"][format!("max{field}")].as_u64();
        Some((field, limit.filter(|limit| *limit > 0)?))
    };
    let fields = [
        "ConcurrentWorkflowInvocations",
        "ConcurrentActivityInvocations",
    ];
    let mut features = spec["features"].as_array().into_iter().flatten();
    Item::Configuration {
        has_clustered_workflows: features
            .any(|feature| feature["name"] == CLUSTERED_WORKFLOWS && feature["enabled"] == true),
        digest: format!("{half:016x}"),
        workflow_limits: fields.into_iter().filter_map(limit).collect(),
        mtls: spec["mtls"]["enabled"].as_bool().unwrap_or(true),
    }
}
