//! Workloads whose pods have to do with Dapr.

use std::collections::BTreeMap;

use config::enables_sidecar;
use injector_core::{APP_ID, ENABLED, is_setting};
use operator_core::service::{self, WorkloadKind};
use operator_core::template::Template;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::ObjectKey;

/// That of pods that don't say, in seconds.
const GRACE: u64 = 30;

/// A workload, reduced to what checks look at.
#[derive(Debug)]
pub struct Workload {
    /// What the operator finds wrong with its template.
    pub(crate) template: Template,
    /// As the operator makes its Service from it.
    pub(crate) service: Option<service::Workload>,
    /// Dapr's annotations of its pods, and ours.
    pub(super) annotations: BTreeMap<String, String>,
    /// How long its pods may take to end, in seconds.
    pub(crate) grace: u64,
    /// Why the API server refuses its pods, if it is a Deployment.
    pub(crate) replica_failure: Option<Box<str>>,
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
        annotations.retain(|name: &String, _: &mut String| is_setting(name));
        let kinds = [WorkloadKind::Deployment, WorkloadKind::StatefulSet];
        let served = kinds
            .into_iter()
            .find(|it| it.resource_type().kind == &*key.kind);
        let grace = &object["spec"]["template"]["spec"]["terminationGracePeriodSeconds"];
        let grace = grace.as_u64().unwrap_or(GRACE);
        let service = served.and_then(|kind| service::Workload::read(kind, &object));
        let replica_failure = replica_failure(&object);
        let template = Template::from(object);
        (!annotations.is_empty() || template != Template::default()).then_some(Self {
            template,
            service,
            annotations,
            grace,
            replica_failure,
        })
    }

    /// An annotation of its pods that says something.
    pub(crate) fn annotation(&self, name: &str) -> Option<&str> {
        let value = self.annotations.get(name).map(String::as_str);
        value.filter(|value| !value.is_empty())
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
