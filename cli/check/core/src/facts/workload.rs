//! Workloads whose pods are related to Dapr.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};
use smol_str::SmolStr;
use trilby_model::{APP_ID, ENABLED, enables_sidecar};
use trilby_operator_core::{
    pods::CONFIG,
    service::{ServiceWorkload, WorkloadKind},
    template::Template,
};
use trilby_sidecar::{SettingOrigin, is_setting};

use super::workload_pods::Pods;
use crate::ObjectKey;

/// The Kubernetes default for `terminationGracePeriodSeconds`.
const DEFAULT_GRACE_PERIOD_SECS: u64 = 30;

/// The value and the origin of sidecar settings, by annotation.
pub(super) type Settings = BTreeMap<String, (String, SettingOrigin)>;

/// A workload, reduced to the fields that checks use.
#[derive(Debug)]
pub struct WorkloadFacts {
    /// The pod template, in the form that the operator validates.
    pub(crate) template: Template,
    /// The data that identifies this workload as an owner of its app's Service. `None` if the
    /// operator creates no Service for the workload.
    pub(crate) service: Option<ServiceOwner>,
    /// The workload's pods, or `None` if it creates no more.
    pub(super) pods: Option<Box<Pods>>,
    /// The Dapr and Trilby annotations of the pod template.
    pub(super) annotations: Box<[(SmolStr, SmolStr)]>,
    /// The termination grace period of the pods, in seconds.
    pub(crate) grace_period_secs: u64,
    /// True if a container of the pod template has a `preStop` hook.
    pub(crate) has_pre_stop_hook: bool,
    /// True if an update starts new pods before it stops old ones.
    pub(crate) starts_new_pods_first: bool,
    /// The error message from the API server if it rejects the workload's pods. Set only for a
    /// Deployment.
    pub replica_failure: Option<Box<str>>,
}

/// The fields that identify a workload as an owner of a Service.
#[derive(Debug)]
pub(crate) struct ServiceOwner {
    /// The name of the Service.
    pub(crate) name: SmolStr,
    kind: WorkloadKind,
    uid: SmolStr,
}

// === impl ServiceOwner ===

impl ServiceOwner {
    fn read(key: &ObjectKey, object: &Value) -> Option<Self> {
        let mut kinds = [
            WorkloadKind::Deployment,
            WorkloadKind::StatefulSet,
            WorkloadKind::DaemonSet,
        ]
        .into_iter();
        let kind = kinds.find(|kind| kind.resource_type().kind == key.kind)?;
        let workload = ServiceWorkload::read(kind, object)?;
        Some(Self {
            name: workload.service_key()?.name,
            kind,
            uid: workload.uid().into(),
        })
    }
}

// === impl WorkloadFacts ===

impl WorkloadFacts {
    /// Extracts the fields that checks use from a workload. Returns `None` if no check applies to
    /// the workload. Also returns `None` if the workload has an owner, because the owner is checked
    /// instead.
    pub(super) fn read(key: &ObjectKey, mut object: Value) -> Option<Self> {
        if object["metadata"]["ownerReferences"][0].is_object() {
            return None;
        }
        // The items of a list response have no kind.
        object
            .as_object_mut()?
            .insert("kind".to_owned(), (*key.kind).into());
        let pods = Pods::read(key, &object).map(Box::new);
        let template = Template::new(&key.kind, object.clone());
        let object = with_template(&key.kind, object);
        let annotations = &object["spec"]["template"]["metadata"]["annotations"];
        let mut annotations = BTreeMap::deserialize(annotations).unwrap_or_default();
        annotations.retain(|name: &SmolStr, _: &mut SmolStr| is_setting(name));
        let grace_period_secs =
            &object["spec"]["template"]["spec"]["terminationGracePeriodSeconds"];
        let grace_period_secs = grace_period_secs
            .as_u64()
            .unwrap_or(DEFAULT_GRACE_PERIOD_SECS);
        let service = ServiceOwner::read(key, &object);
        let replica_failure = replica_failure(&object);
        let has_pre_stop_hook = has_pre_stop_hook(&object);
        let starts_new_pods_first = key.kind == "Deployment" && has_surge(&object);
        (!annotations.is_empty() || template != Template::default()).then_some(Self {
            template,
            service,
            pods,
            annotations: annotations.into_iter().collect(),
            grace_period_secs,
            has_pre_stop_hook,
            starts_new_pods_first,
            replica_failure,
        })
    }

    /// Returns an annotation of the pod template, unless it is missing or empty.
    pub(crate) fn annotation(&self, name: &str) -> Option<&str> {
        let (_, value) = self.annotations.iter().find(|(key, _)| key == name)?;
        (!value.is_empty()).then_some(value)
    }

    /// Returns true if the pod template has an annotation, even an empty one.
    pub(crate) fn has_annotation(&self, name: &str) -> bool {
        self.annotations.iter().any(|(key, _)| key == name)
    }

    /// Returns an annotation of the pod template, or else its default.
    pub(crate) fn setting<'a>(&'a self, name: &str, defaults: &'a Settings) -> Option<&'a str> {
        self.annotation(name)
            .or_else(|| Some(defaults.get(name)?.0.as_str()))
    }

    /// Converts the workload to the type that the operator uses to plan Services.
    pub(crate) fn to_service_workload(&self, key: &ObjectKey) -> Option<ServiceWorkload> {
        let owner = self.service.as_ref()?;
        let annotations: BTreeMap<_, _> = self.annotations.iter().cloned().collect();
        let object = json!({
            "metadata": {"namespace": key.namespace, "name": key.name, "uid": owner.uid},
            "spec": {"template": {"metadata": {"annotations": annotations}}},
        });
        ServiceWorkload::read(owner.kind, &object)
    }

    /// Returns true if sidecar injection is enabled for the pods.
    pub(crate) fn has_sidecar(&self) -> bool {
        self.annotation(ENABLED).is_some_and(enables_sidecar)
    }

    /// Returns the name of the Configuration that the sidecars or the shared instance use.
    pub fn configuration(&self) -> Option<&str> {
        let of_instance = || self.annotation(CONFIG).filter(|_| self.has_sidecar());
        self.template.configuration().or_else(of_instance)
    }

    /// Returns the number of pods that should run permanently.
    pub fn desired_pods(&self) -> u32 {
        let count = self.pods.as_ref().and_then(|pods| pods.count);
        count.unwrap_or_default()
    }

    /// Returns the app ID, if sidecar injection is enabled.
    pub fn app_id(&self) -> Option<&str> {
        if self.has_sidecar() {
            self.annotation(APP_ID)
        } else {
            None
        }
    }
}

fn has_pre_stop_hook(object: &Value) -> bool {
    let containers = object["spec"]["template"]["spec"]["containers"].as_array();
    let mut containers = containers.into_iter().flatten();
    containers.any(|container| container["lifecycle"]["preStop"].is_object())
}

fn has_surge(deployment: &Value) -> bool {
    let strategy = &deployment["spec"]["strategy"];
    let surge = &strategy["rollingUpdate"]["maxSurge"];
    strategy["type"] != "Recreate" && surge != 0 && surge != "0%"
}

fn replica_failure(object: &Value) -> Option<Box<str>> {
    let mut conditions = object["status"]["conditions"].as_array()?.iter();
    let failure = conditions
        .find(|condition| condition["reason"] == "FailedCreate" && condition["status"] == "True")?;
    failure["message"].as_str().map(Box::from)
}

/// Normalizes an object so that its pod template is at `spec.template`, as in a Deployment.
fn with_template(kind: &str, mut object: Value) -> Value {
    // A CronJob has the pod template inside its job template.
    if let Some(job) = object.pointer_mut("/spec/jobTemplate/spec") {
        let job = job.take();
        object["spec"] = job;
    }
    if kind != "Pod" {
        return object;
    }
    let template = json!({"metadata": object["metadata"], "spec": object["spec"].take()});
    json!({"metadata": object["metadata"], "spec": {"template": template}})
}
