//! Objects, reduced to what decides about instances.

use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::jiff::Timestamp;
use serde::Deserialize;
use serde_json::Value;
use sha2::{Digest, Sha256};
use trilby_crds::shared_instance::SharedInstance;
use trilby_model::shared::{BOUND_TO, INSTANCE, MODE};
use trilby_sidecar::Defaults;

use super::binding::Binding;
use super::exclusive::Component;
use super::object_name::ObjectName;
use super::observed::{AppKey, ObservedObject};
use super::source::Source;

/// An object, reduced to what decides about instances.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Item {
    Workload(Box<Binding>),
    Instance(Box<SharedInstance>),
    /// One that uses an instance, and is not over.
    Pod {
        app_id: Box<str>,
        pod: BoundPod,
    },
    Slice(Slice),
    Object {
        app_id: Box<str>,
        observed: ObservedObject,
    },
    /// What a namespace says about all of its pods.
    Namespace {
        mode: Option<String>,
        defaults: Defaults,
    },
    Configuration {
        /// Of what it says.
        digest: String,
        mtls: bool,
    },
    Component(Component),
}

/// A pod that uses an instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct BoundPod {
    pub(super) created: Timestamp,
    /// It was deleted, and gets no calls any more.
    pub(super) is_leaving: bool,
}

/// A part of the endpoints of a Service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Slice {
    app_id: Box<str>,
    pub(super) service: Box<str>,
    pub(super) ready: usize,
}

// === impl Item ===

impl Item {
    /// The app that it is of; none if it concerns more than one.
    pub(super) fn app(&self, name: &ObjectName) -> Option<AppKey> {
        let app_id = match self {
            Self::Workload(workload) => &workload.app_id,
            Self::Instance(instance) => instance.app_id(),
            Self::Pod { app_id, .. } | Self::Object { app_id, .. } => app_id,
            Self::Slice(slice) => &slice.app_id,
            Self::Namespace { .. } | Self::Configuration { .. } | Self::Component(_) => {
                return None;
            }
        };
        Some(AppKey::new(&name.namespace, app_id))
    }
}

/// Reads an object; none if it has nothing to do with instances, or can't be understood: one such
/// object must not hide the others.
pub(super) fn read(source: Source, object: &Value) -> Option<Item> {
    let app_id = |label: &str| object["metadata"]["labels"][label].as_str().map(Box::from);
    Some(match source {
        Source::Workloads(kind) => Item::Workload(Box::new(Binding::read(kind, object)?)),
        Source::Instances => Item::Instance(Box::new(instance(object)?)),
        Source::Pods => Item::Pod {
            app_id: app_id(BOUND_TO)?,
            pod: pod(object)?,
        },
        Source::EndpointSlices => Item::Slice(Slice {
            app_id: app_id(INSTANCE)?,
            service: object["metadata"]["labels"]["kubernetes.io/service-name"]
                .as_str()?
                .into(),
            ready: ready_endpoints(&EndpointSlice::deserialize(object).ok()?),
        }),
        Source::Objects(kind) => Item::Object {
            app_id: app_id(INSTANCE)?,
            observed: ObservedObject::read(kind, object)?,
        },
        Source::Namespaces => namespace(&object["metadata"])?,
        Source::Configurations => configuration(&object["spec"]),
        Source::Components => Item::Component(Component::read(object)?),
    })
}

fn instance(object: &Value) -> Option<SharedInstance> {
    let mut instance = SharedInstance::deserialize(object).ok()?;
    instance.metadata.managed_fields = None;
    Some(instance)
}

/// None if it is over.
fn pod(pod: &Value) -> Option<BoundPod> {
    let is_over = matches!(
        pod["status"]["phase"].as_str(),
        Some("Succeeded" | "Failed")
    );
    let created = pod["metadata"]["creationTimestamp"].as_str()?;
    let pod = BoundPod {
        created: created.parse().ok()?,
        is_leaving: pod["metadata"]["deletionTimestamp"].is_string(),
    };
    (!is_over).then_some(pod)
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
    Some(Item::Namespace {
        mode: annotations.get(MODE).cloned(),
        defaults: Defaults::new(annotations).0,
    })
}

/// mTLS is on unless it is off.
fn configuration(spec: &Value) -> Item {
    let digest = Sha256::digest(spec.to_string().as_bytes());
    let half = digest
        .first_chunk()
        .map_or(0, |half| u64::from_be_bytes(*half));
    Item::Configuration {
        digest: format!("{half:016x}"),
        mtls: spec["mtls"]["enabled"].as_bool().unwrap_or(true),
    }
}
