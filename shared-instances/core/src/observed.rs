//! What is known of the objects of instances: of most, little more than that they are there.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::Deserialize;
use serde_json::Value;
use trilby_proxy_core::app_config_drift::REVISION;

use super::FIELD_MANAGER;
use super::kind::ObjectKind;

/// One app, and so one instance at most.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct AppKey {
    /// Its namespace.
    pub namespace: Box<str>,
    /// Its app ID; empty for workloads that have none.
    pub app_id: Box<str>,
}

/// Which object of an instance.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ObjectKey {
    /// Its kind.
    pub kind: ObjectKind,
    /// Its name.
    pub name: Box<str>,
}

/// An object of an instance, as far as it matters.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ObservedObject {
    /// Its identity.
    pub uid: Box<str>,
    /// Identity of its controller.
    pub owner: Option<Box<str>>,
    /// The fields that we applied last and that nobody took from us since.
    pub fields: Option<Value>,
    /// How many instances run in it.
    pub counts: Counts,
    /// The revision of the app that instances ask for, if it is their Lease.
    pub revision: Option<Box<str>>,
}

/// How many instances run in a workload.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// How many are ready.
    pub ready: i32,
    /// How many there should be.
    pub desired: i32,
}

// === impl AppKey ===

impl AppKey {
    /// The key of an app.
    pub fn new(namespace: &str, app_id: &str) -> Self {
        Self {
            namespace: namespace.into(),
            app_id: app_id.into(),
        }
    }
}

impl std::fmt::Display for AppKey {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{}/{}", self.namespace, self.app_id)
    }
}

// === impl ObservedObject ===

impl ObservedObject {
    /// Reads an object; none if it has no identity.
    pub fn read(kind: ObjectKind, object: &Value) -> Option<Self> {
        let metadata = ObjectMeta::deserialize(&object["metadata"]).ok()?;
        Some(Self {
            counts: Counts::read(kind, object),
            ..Self::of(&metadata)?
        })
    }

    /// Reads the metadata of an object, whoever it belongs to.
    pub fn of(metadata: &ObjectMeta) -> Option<Self> {
        let mut owners = metadata.owner_references.iter().flatten();
        let owner = owners.find(|owner| owner.controller == Some(true));
        Some(Self {
            uid: metadata.uid.as_deref()?.into(),
            owner: owner.map(|owner| owner.uid.as_str().into()),
            fields: fields(metadata),
            counts: Counts::default(),
            revision: revision(metadata),
        })
    }
}

// === impl Counts ===

impl Counts {
    fn read(kind: ObjectKind, object: &Value) -> Self {
        let number = |value: &Value| {
            value
                .as_i64()
                .and_then(|it| it.try_into().ok())
                .unwrap_or(0)
        };
        let (spec, status) = (&object["spec"], &object["status"]);
        match kind {
            ObjectKind::Deployment => Self {
                ready: number(&status["readyReplicas"]),
                desired: number(&spec["replicas"]),
            },
            ObjectKind::DaemonSet => Self {
                ready: number(&status["numberReady"]),
                desired: number(&status["desiredNumberScheduled"]),
            },
            _ => Self::default(),
        }
    }
}

fn revision(metadata: &ObjectMeta) -> Option<Box<str>> {
    let annotations = metadata.annotations.as_ref()?;
    annotations
        .get(REVISION)
        .map(|revision| revision.as_str().into())
}

fn fields(metadata: &ObjectMeta) -> Option<Value> {
    let mut entries = metadata.managed_fields.iter().flatten();
    let ours = entries.find(|entry| {
        entry.manager.as_deref() == Some(FIELD_MANAGER)
            && entry.operation.as_deref() == Some("Apply")
            && entry.subresource.as_deref().unwrap_or_default().is_empty()
    });
    ours.and_then(|entry| entry.fields_v1.as_ref())
        .map(|fields| fields.0.clone())
}
