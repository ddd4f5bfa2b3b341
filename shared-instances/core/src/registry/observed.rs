//! The observed state of a shared instance's objects. For most kinds, only metadata is kept.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::jiff::Timestamp;
use serde::Deserialize;
use serde_json::Value;
use trilby_model::shared::{APP_REVISION, key::UsageReport};
use trilby_sidecar::shared::ReplicaSize;

use super::gateway::GatewayObject;
use crate::kind::ObjectKind;
use crate::manager::FIELD_MANAGER;
use crate::ownership::controller;

/// Pod annotation with the number of sidecars whose limits a replica has. Absent if that is 1.
pub(crate) const REPLICA_SIZE: &str = "trilby.dev/replica-size";

/// An existing Kubernetes object, reduced to the fields that reconciliation needs.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ObservedObject {
    /// UID of the object.
    pub uid: Box<str>,
    pub(crate) created: Option<Timestamp>,
    /// UID of the object's controller, from its owner references.
    pub owner: Option<Box<str>>,
    /// The fields that Trilby applied and still owns, from the object's `managedFields`.
    pub(crate) fields: Option<Value>,
    /// Pod counts of a Deployment or DaemonSet. They are zero for other kinds.
    pub(crate) counts: Counts,
    /// `None` unless a Deployment or DaemonSet lacks pods that it should have created.
    pub(crate) missing_pods: Option<MissingPods>,
    /// The revision of the app's configuration in the pod template of a Deployment or DaemonSet.
    pub(crate) revision: Option<Box<str>>,
    /// The size of the replicas in the pod template of a Deployment or DaemonSet.
    pub(crate) size: ReplicaSize,
    /// The reports in the usage `ConfigMap`, by pod. An invalid report counts as empty.
    pub(crate) reports: BTreeMap<String, UsageReport>,
    /// The state of an `HTTPRoute` or a `BackendTLSPolicy`.
    pub(crate) gateway: Option<Box<GatewayObject>>,
}

/// Pod counts of the Deployment or DaemonSet that runs a shared instance.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Counts {
    /// Number of ready pods.
    pub(crate) ready: i32,
    /// Number of pods that are not terminating, including the additional pods of an update.
    pub(crate) current: i32,
    /// Desired number of pods.
    pub(crate) desired: i32,
    /// Number of pods that have the current pod template.
    pub(crate) updated: i32,
    /// True if a Deployment has exceeded its progress deadline. A DaemonSet has none.
    pub(crate) is_stalled: bool,
}

/// The reason why a Deployment or DaemonSet has not created all of its pods.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum MissingPods {
    /// The API server rejected a pod with this message.
    Rejected(Box<str>),
    /// A DaemonSet reports a rejection only in its Events.
    SeeEvents { uid: Box<str> },
}

// === impl ObservedObject ===

impl ObservedObject {
    /// Parses an object. Returns `None` if its metadata is malformed or has no UID.
    pub(crate) fn read(kind: ObjectKind, object: &Value) -> Option<Self> {
        let metadata = ObjectMeta::deserialize(&object["metadata"]).ok()?;
        Some(Self {
            counts: Counts::read(kind, object),
            missing_pods: MissingPods::read(kind, object),
            revision: revision(object),
            size: size(object).unwrap_or_default(),
            reports: reports(kind, object),
            gateway: GatewayObject::read(kind, object).map(Box::new),
            ..Self::of(&metadata)?
        })
    }

    /// Summarizes an object from its metadata alone, regardless of its owner. Returns `None` if the
    /// object has no UID.
    pub fn of(metadata: &ObjectMeta) -> Option<Self> {
        Some(Self {
            uid: metadata.uid.as_deref()?.into(),
            created: metadata.creation_timestamp.as_ref().map(|time| time.0),
            owner: controller(metadata).map(|owner| owner.uid.as_str().into()),
            fields: fields(metadata),
            ..Self::default()
        })
    }
}

// === impl Counts ===

impl Counts {
    fn read(kind: ObjectKind, object: &Value) -> Self {
        let number = |value: &Value| {
            value
                .as_i64()
                .and_then(|count| count.try_into().ok())
                .unwrap_or(0)
        };
        let spec = &object["spec"];
        let status = &object["status"];
        match kind {
            ObjectKind::Deployment => Self {
                ready: number(&status["readyReplicas"]),
                current: number(&status["replicas"]),
                desired: number(&spec["replicas"]),
                updated: number(&status["updatedReplicas"]),
                is_stalled: condition(status, "ProgressDeadlineExceeded").is_some(),
            },
            ObjectKind::DaemonSet => Self {
                ready: number(&status["numberReady"]),
                current: number(&status["currentNumberScheduled"]),
                desired: number(&status["desiredNumberScheduled"]),
                updated: number(&status["updatedNumberScheduled"]),
                is_stalled: false,
            },
            _ => Self::default(),
        }
    }
}

// === impl MissingPods ===

impl MissingPods {
    fn read(kind: ObjectKind, object: &Value) -> Option<Self> {
        let status = &object["status"];
        match kind {
            ObjectKind::Deployment => {
                let failure = condition(status, "FailedCreate");
                let failure = failure.filter(|condition| condition["status"] == "True")?;
                Some(Self::Rejected(failure["message"].as_str()?.into()))
            }
            ObjectKind::DaemonSet => {
                let count = |field: &str| status[field].as_i64().unwrap_or(0);
                let is_missing = count("currentNumberScheduled") < count("desiredNumberScheduled");
                let uid = object["metadata"]["uid"].as_str()?;
                is_missing.then(|| Self::SeeEvents { uid: uid.into() })
            }
            _ => None,
        }
    }
}

fn condition<'a>(status: &'a Value, reason: &str) -> Option<&'a Value> {
    let mut conditions = status["conditions"].as_array()?.iter();
    conditions.find(|condition| condition["reason"] == reason)
}

fn reports(kind: ObjectKind, object: &Value) -> BTreeMap<String, UsageReport> {
    if kind != ObjectKind::ConfigMap {
        return BTreeMap::new();
    }
    let data = object["data"].as_object();
    let parse = |text: &Value| serde_json::from_str(text.as_str()?).ok();
    let reports = data.into_iter().flatten();
    reports
        .map(|(pod, text)| (pod.clone(), parse(text).unwrap_or_default()))
        .collect()
}

fn revision(object: &Value) -> Option<Box<str>> {
    let annotations = &object["spec"]["template"]["metadata"]["annotations"];
    annotations[APP_REVISION].as_str().map(Box::from)
}

fn size(object: &Value) -> Option<ReplicaSize> {
    let annotations = &object["spec"]["template"]["metadata"]["annotations"];
    let sidecars = annotations[REPLICA_SIZE].as_str()?.parse().ok()?;
    Some(ReplicaSize::covering(sidecars))
}

fn fields(metadata: &ObjectMeta) -> Option<Value> {
    let mut entries = metadata.managed_fields.iter().flatten();
    let applied = entries.find(|entry| {
        entry.manager.as_deref() == Some(FIELD_MANAGER)
            && entry.operation.as_deref() == Some("Apply")
            && entry.subresource.as_deref().unwrap_or_default().is_empty()
    });
    applied
        .and_then(|entry| entry.fields_v1.as_ref())
        .map(|fields| fields.0.clone())
}
