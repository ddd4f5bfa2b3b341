//! Parses workloads that use Dapr, keeping only the fields that a shared instance depends on.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use k8s_openapi::jiff::Timestamp;
use serde::Deserialize;
use serde_json::Value;
use trilby_model::{
    APP_ID, ENABLED, ObjectKey, opt_in,
    shared::{API_TLS_SECRET, INSTANCE},
};
use trilby_sidecar::{TCP_KEEPALIVE, shared::PodProfile};

use super::function;
use super::knative::KnativeService;
use super::pods::PodSettings;
use crate::kind::BoundKind;

/// A workload that uses Dapr, reduced to the fields that a shared instance depends on.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Binding {
    pub(crate) key: ObjectKey<BoundKind>,
    pub(crate) uid: Box<str>,
    /// API version and kind of the workload, if it is the controller of a [`BoundKind::Pod`].
    controller_type: Option<Box<(String, String)>>,
    pub(crate) created: Timestamp,
    /// The workload's app ID, or an empty string if it has none.
    pub(crate) app_id: Box<str>,
    /// The fields that determine whether the pods use a shared instance.
    pub(crate) profile: PodProfile,
    /// The annotations that configure daprd. These are `trilby.dev/api-tls-secret`,
    /// `trilby.dev/tcp-keepalive` and the `dapr.io/` annotations. `dapr.io/enabled` and
    /// `dapr.io/app-id` are excluded.
    pub(crate) settings: BTreeMap<String, String>,
    /// The number of pods that the workload declares, or 0 if its kind has no such field.
    pub(crate) replicas: u32,
    /// Service account of the workload's pods.
    pub(crate) account: Box<str>,
    /// Scheduling and image pull settings that the shared instance inherits from the workload.
    pub(crate) pods: PodSettings,
    /// The Knative Service, if the workload is one or runs as one.
    pub(crate) knative: Option<KnativeService>,
}

/// Deserializes only the metadata of an object. Objects with malformed metadata are ignored.
#[derive(Deserialize)]
struct MetadataOnly {
    metadata: ObjectMeta,
}

/// Service account of pods that do not specify one.
pub(crate) const DEFAULT_ACCOUNT: &str = "default";
pub(super) const APP_PORT: &str = "dapr.io/app-port";
const DAPR_PREFIX: &str = "dapr.io/";

// === impl Binding ===

impl Binding {
    /// Parses a workload from its JSON representation.
    ///
    /// Returns `None` if the workload does not use Dapr, has finished, or is terminating. Also
    /// returns `None` if the workload is itself a shared instance, or if another tracked workload
    /// controls it.
    pub(crate) fn read(kind: BoundKind, workload: &Value) -> Option<Self> {
        let knative = match kind {
            BoundKind::KnativeService => Some(KnativeService::read(workload)),
            BoundKind::Function => function::knative_service(workload),
            _ => None,
        };
        let function = (kind == BoundKind::Function).then(|| function::workload(workload));
        let workload = function.as_ref().unwrap_or(workload);
        let metadata = MetadataOnly::deserialize(workload).ok()?.metadata;
        let template = kind.template(workload);
        let annotations = string_map(&template["metadata"]["annotations"]);
        let labels = &template["metadata"]["labels"];
        opt_in(&annotations, |label| labels[label].is_string())?;
        let is_instance = labels[INSTANCE].is_string();
        if is_instance || is_finished(kind, workload) || is_terminating_or_owned(&metadata) {
            return None;
        }
        let key = key(kind, &metadata)?;
        let profile = PodProfile::read(template, &key.namespace);
        let account = template["spec"]["serviceAccountName"].as_str();
        Some(Self {
            uid: metadata.uid?.into(),
            created: metadata
                .creation_timestamp
                .map_or(Timestamp::MIN, |time| time.0),
            app_id: profile.app_id().into(),
            profile,
            controller_type: None,
            replicas: u32::deserialize(&workload["spec"]["replicas"]).unwrap_or(0),
            account: account
                .filter(|name| !name.is_empty())
                .unwrap_or(DEFAULT_ACCOUNT)
                .into(),
            pods: PodSettings::read(template),
            settings: settings(&annotations),
            knative,
            key,
        })
    }

    /// Derives the workload of a pod, which is the pod's controller or else the pod itself.
    /// Returns `None` in the same cases as [`Self::read`].
    pub(crate) fn of_pod(pod: &Value) -> Option<Self> {
        let metadata = &pod["metadata"];
        let mut workload = Self::read(BoundKind::Pod, pod)?;
        // The pods of one controller must have equal workloads, regardless of their age.
        workload.created = Timestamp::MAX;
        let mut owners = metadata["ownerReferences"].as_array().into_iter().flatten();
        if let Some(owner) = owners.find(|owner| owner["controller"] == true) {
            let owner = OwnerReference::deserialize(owner).ok()?;
            workload.key = ObjectKey::typed(BoundKind::Pod, &workload.key.namespace, &owner.name);
            workload.uid = owner.uid.into();
            workload.controller_type = Some(Box::new((owner.api_version, owner.kind)));
        }
        Some(workload)
    }

    /// Returns true if the workload's settings name a port on which daprd calls the app.
    pub(crate) fn has_app_port(&self) -> bool {
        is_app_port(self.settings.get(APP_PORT).map(String::as_str))
    }

    /// Returns a reference to the workload for use in an Event.
    pub(crate) fn reference(&self) -> ObjectReference {
        let kind = self.key.kind.resource_type();
        let mut reference = kind.object_ref(&self.key.namespace, &self.key.name, &self.uid);
        if let Some((api_version, kind)) = self.controller_type.as_deref() {
            reference.api_version = Some(api_version.clone());
            reference.kind = Some(kind.clone());
        }
        reference
    }

    /// Returns the workload's display name in the form `Kind/name`.
    pub(crate) fn label(&self) -> String {
        let own = self.key.kind.resource_type().kind;
        let kind = self
            .controller_type
            .as_deref()
            .map_or(own, |(_, kind)| kind);
        format!("{kind}/{}", self.key.name)
    }

    /// Returns a key that sorts workloads oldest first. The UID breaks ties, so the order is
    /// deterministic.
    pub(crate) fn oldest_first_key(&self) -> (Timestamp, &str) {
        (self.created, &self.uid)
    }
}

/// Returns true if a value of [`APP_PORT`] names a port.
pub(super) fn is_app_port(value: Option<&str>) -> bool {
    value.is_some_and(|port| port.trim().parse::<u16>().is_ok_and(|port| port > 0))
}

fn key(kind: BoundKind, metadata: &ObjectMeta) -> Option<ObjectKey<BoundKind>> {
    let namespace = metadata.namespace.as_deref()?;
    Some(ObjectKey::typed(kind, namespace, metadata.name.as_deref()?))
}

fn string_map(map: &Value) -> BTreeMap<String, String> {
    BTreeMap::deserialize(map).unwrap_or_default()
}

fn settings(annotations: &BTreeMap<String, String>) -> BTreeMap<String, String> {
    let is_dapr_setting =
        |key: &str| key.starts_with(DAPR_PREFIX) && key != ENABLED && key != APP_ID;
    let is_setting =
        |key: &str| is_dapr_setting(key) || [API_TLS_SECRET, TCP_KEEPALIVE].contains(&key);
    let settings = annotations.iter().filter(|(key, _)| is_setting(key));
    settings
        .map(|(key, value)| (key.clone(), value.clone()))
        .collect()
}

/// Returns true if the workload is a Job that completed or failed. Such a Job has no running pods
/// that could use a shared instance.
fn is_finished(kind: BoundKind, workload: &Value) -> bool {
    let conditions = workload["status"]["conditions"].as_array();
    let is_terminal = |condition: &Value| {
        condition["status"] == "True"
            && matches!(condition["type"].as_str(), Some("Complete" | "Failed"))
    };
    kind == BoundKind::Job && conditions.is_some_and(|all| all.iter().any(is_terminal))
}

/// Returns true if the workload is being deleted, or if a parent workload controls it. Trilby
/// tracks such a parent instead of the child.
fn is_terminating_or_owned(metadata: &ObjectMeta) -> bool {
    if metadata.deletion_timestamp.is_some() {
        return true;
    }
    let owners = metadata.owner_references.iter().flatten();
    let mut controllers = owners.filter(|owner| owner.controller == Some(true));
    controllers.any(|controller| {
        let group = controller
            .api_version
            .split_once('/')
            .map_or("", |(group, _)| group);
        BoundKind::is_tracked_owner(group, &controller.kind)
    })
}

#[cfg(test)]
mod tests;
