//! Workloads whose pods have to do with Dapr.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};
use smol_str::SmolStr;
use trilby_model::{APP_ID, ENABLED, enables_sidecar};
use trilby_operator_core::{
    service::{self, WorkloadKind},
    template::Template,
};
use trilby_sidecar::is_setting;

use crate::ObjectKey;

/// That of pods that don't say, in seconds.
const GRACE: u64 = 30;

/// A workload, reduced to what checks look at.
#[derive(Debug)]
pub struct Workload {
    /// What the operator finds wrong with its template.
    pub(crate) template: Template,
    /// None unless the operator makes a Service for it.
    pub(crate) service: Option<ServiceOwner>,
    /// Dapr's annotations of its pods, and ours.
    pub(super) annotations: Box<[(SmolStr, SmolStr)]>,
    /// How long its pods may take to end, in seconds.
    pub(crate) grace: u64,
    /// Why the API server refuses its pods, if it is a Deployment.
    pub(crate) replica_failure: Option<Box<str>>,
}

/// What decides which of several workloads owns a Service.
#[derive(Debug)]
pub(crate) struct ServiceOwner {
    /// The name of the Service.
    pub(crate) name: SmolStr,
    kind: WorkloadKind,
    uid: SmolStr,
    created: SmolStr,
}

// === impl ServiceOwner ===

impl ServiceOwner {
    fn read(key: &ObjectKey, object: &Value) -> Option<Self> {
        let mut kinds = [WorkloadKind::Deployment, WorkloadKind::StatefulSet].into_iter();
        let kind = kinds.find(|it| it.resource_type().kind == key.kind)?;
        let workload = service::Workload::read(kind, object)?;
        let created = object["metadata"]["creationTimestamp"].as_str();
        Some(Self {
            name: workload.service_key()?.name.into(),
            kind,
            uid: workload.uid().into(),
            created: created.unwrap_or_default().into(),
        })
    }
}

// === impl Workload ===

impl Workload {
    /// None if there is nothing to tell of it, now or later. What is made by another workload is
    /// known by that.
    pub(super) fn read(key: &ObjectKey, object: Value) -> Option<Self> {
        if object["metadata"]["ownerReferences"][0].is_object() {
            return None;
        }
        let object = with_template(&key.kind, object);
        let annotations = &object["spec"]["template"]["metadata"]["annotations"];
        let mut annotations = BTreeMap::deserialize(annotations).unwrap_or_default();
        annotations.retain(|name: &SmolStr, _: &mut SmolStr| is_setting(name));
        let grace = &object["spec"]["template"]["spec"]["terminationGracePeriodSeconds"];
        let grace = grace.as_u64().unwrap_or(GRACE);
        let service = ServiceOwner::read(key, &object);
        let replica_failure = replica_failure(&object);
        let template = Template::from(object);
        (!annotations.is_empty() || template != Template::default()).then_some(Self {
            template,
            service,
            annotations: annotations.into_iter().collect(),
            grace,
            replica_failure,
        })
    }

    /// An annotation of its pods that says something.
    pub(crate) fn annotation(&self, name: &str) -> Option<&str> {
        let (_, value) = self.annotations.iter().find(|it| it.0 == name)?;
        (!value.is_empty()).then_some(value)
    }

    /// As the operator reads it to tell who owns a Service.
    pub(crate) fn to_service_workload(&self, key: &ObjectKey) -> Option<service::Workload> {
        let owner = self.service.as_ref()?;
        let annotations: BTreeMap<_, _> = self.annotations.iter().cloned().collect();
        let object = json!({
            "metadata": {"namespace": key.namespace, "name": key.name, "uid": owner.uid, "creationTimestamp": owner.created},
            "spec": {"template": {"metadata": {"annotations": annotations}}},
        });
        service::Workload::read(owner.kind, &object)
    }

    /// Whether its pods ask for a sidecar.
    pub(crate) fn has_sidecar(&self) -> bool {
        self.annotation(ENABLED).is_some_and(enables_sidecar)
    }

    /// The name of the Configuration of its sidecars.
    pub fn configuration(&self) -> Option<&str> {
        self.template.configuration()
    }

    /// The app that it runs, if its pods have a sidecar.
    pub fn app_id(&self) -> Option<&str> {
        self.annotation(APP_ID).filter(|_| self.has_sidecar())
    }
}

fn replica_failure(object: &Value) -> Option<Box<str>> {
    let mut conditions = object["status"]["conditions"].as_array()?.iter();
    let failure = conditions.find(|it| it["reason"] == "FailedCreate" && it["status"] == "True")?;
    failure["message"].as_str().map(Box::from)
}

/// The object with its template where a Deployment has it.
fn with_template(kind: &str, mut object: Value) -> Value {
    // A CronJob has it in that of its Jobs.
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
