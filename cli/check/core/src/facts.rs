//! Facts: the state of a cluster, reduced to the fields that checks use.

mod app_service;
mod crash_logs;
mod instance;
mod labels;
mod mesh;
mod metadata;
mod metrics;
mod node;
mod pod;
mod pod_request;
mod probes;
mod queries;
mod scope_index;
mod secret_keys;
mod service;
mod sharing;
mod source;
mod workflows;
mod workload;
mod workload_pods;

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde_json::{Value, json};
use trilby_crds::VERSION_ANNOTATION;
use trilby_operator_core::{resource::Resource, status::Presence};

use crate::exceptions::Exceptions;
use crate::{FileLocation, ObjectKey};

pub(crate) use app_service::AppService;
pub use instance::Instance;
pub(crate) use mesh::{Membership, Proxy};
pub(crate) use metadata::Metadata;
pub(crate) use metrics::Metrics;
pub use pod::{Container, PodFacts, Sharing};
pub use pod_request::{LogRequest, LoopbackPort, PodEndpoint, PodRequest, PodResponse};
pub(crate) use probes::ProbeResult;
pub(crate) use scope_index::ScopeIndex;
pub use service::Service;
pub(crate) use service::{
    INJECTOR, OPERATOR, PLACEMENT, REQUIRED_SERVICES, SCHEDULER, SENTRY, SHARED_INSTANCES,
};
pub(crate) use sharing::Candidate;
pub use source::FactSource;
pub use workload::WorkloadFacts;

/// How completely the objects of one kind (a [`FactSource`]) have been read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Coverage {
    /// All objects of the source were read.
    Complete,
    /// Only objects from manifest files are known.
    Partial,
    /// Reading the source failed with this error.
    Unread(String),
}

/// The target of a planned control plane upgrade.
#[derive(Debug)]
pub(crate) struct Target {
    /// The chart version.
    pub(crate) version: String,
    /// The Helm values for the upgrade.
    pub(crate) values: Value,
}

/// The known state of a cluster or of a set of manifest files. Call [`Self::apply`] again whenever
/// an object changes.
#[derive(Debug, Default)]
pub struct Facts {
    pub(crate) time: Timestamp,
    /// The major and minor version of Kubernetes.
    pub(crate) kubernetes: Option<(u32, u32)>,
    pub(crate) target: Option<Target>,
    pub(crate) coverage: BTreeMap<FactSource, Coverage>,
    /// The pods, by key. B-tree nodes stay half empty when keys are inserted in order. Boxing each
    /// pod keeps the empty slots small.
    pub(crate) pods: BTreeMap<ObjectKey, Box<PodFacts>>,
    /// The workloads of apps. Control plane workloads are in `others`.
    pub(crate) workloads: BTreeMap<ObjectKey, WorkloadFacts>,
    pub(crate) resources: BTreeMap<ObjectKey, Resource>,
    pub(crate) app_services: BTreeMap<ObjectKey, AppService>,
    /// All other objects, as JSON. There are few such objects, so most are stored with all their
    /// fields. Some checks read `managedFields`.
    others: BTreeMap<ObjectKey, Value>,
    /// The latest metadata or metrics request to each pod, with its result.
    probes: BTreeMap<ObjectKey, probes::Probe>,
    /// The Secrets that were read because no operator reports on them, without their values.
    secrets: BTreeMap<ObjectKey, Result<Presence, String>>,
    /// Those of the `secrets` whose key `token` is empty.
    empty_tokens: BTreeSet<ObjectKey>,
    /// The IDs of the workflow instances that have stalled, by the workload of their app. `None`
    /// without a search.
    pub(crate) stalled_workflows: Option<BTreeMap<ObjectKey, Vec<String>>>,
    /// The first error in reading the workflow instances of an app.
    pub(crate) unread_workflows: Option<String>,
    pub(crate) exceptions: BTreeMap<ObjectKey, Exceptions>,
    pub(crate) places: BTreeMap<ObjectKey, FileLocation>,
}

impl Facts {
    /// Creates an empty set of facts. The checks treat `time` as the current time.
    pub fn new(time: Timestamp) -> Self {
        Self {
            time,
            ..Self::default()
        }
    }

    /// Sets the Kubernetes version. Ignores a suffix of the minor version, such as the `+` in
    /// `27+`.
    pub fn set_kubernetes(&mut self, major: &str, minor: &str) {
        let minor = minor.trim_end_matches(|c: char| !c.is_ascii_digit());
        self.kubernetes = major.parse().ok().zip(minor.parse().ok());
    }

    /// Sets the time that the checks treat as the current time.
    pub fn set_time(&mut self, time: Timestamp) {
        self.time = time;
    }

    /// Sets the chart version and values of a planned upgrade, which enables the upgrade checks.
    pub fn set_target(&mut self, version: String, values: Value) {
        self.target = Some(Target { version, values });
    }

    /// Records that all objects of `source` have been added to the facts.
    pub fn complete(&mut self, source: FactSource) {
        self.coverage.insert(source, Coverage::Complete);
    }

    /// Records that reading `source` failed with the error `cause`.
    pub fn fail(&mut self, source: FactSource, cause: String) {
        self.coverage.insert(source, Coverage::Unread(cause));
    }

    /// Adds or replaces an object from the API server. Returns true if the findings may have
    /// changed.
    pub fn apply(&mut self, source: FactSource, object: Value) -> bool {
        let key = ObjectKey::of(source.resource_type().kind, &object);
        self.insert(source, &key, object)
    }

    /// Removes a deleted object.
    pub fn delete(&mut self, key: &ObjectKey) {
        self.pods.remove(key);
        self.workloads.remove(key);
        self.resources.remove(key);
        self.app_services.remove(key);
        self.others.remove(key);
        self.probes.remove(key);
        self.exceptions.remove(key);
    }

    /// Removes all objects of `source` that are not in `existing`.
    pub fn prune(&mut self, source: FactSource, existing: &BTreeSet<ObjectKey>) {
        let kind = source.resource_type().kind;
        let known = self.keys().chain(self.exceptions.keys());
        let of_source = known.filter(|key| key.kind == kind && source.is_relevant(&key.name));
        let gone = of_source.filter(|key| !existing.contains(key));
        for key in gone.cloned().collect::<Vec<_>>() {
            self.delete(&key);
        }
    }

    fn keys(&self) -> impl Iterator<Item = &ObjectKey> {
        let of_apps = self.pods.keys().chain(self.workloads.keys());
        let of_apps = of_apps.chain(self.app_services.keys());
        of_apps
            .chain(self.resources.keys())
            .chain(self.others.keys())
    }

    /// Adds or replaces an object from a manifest file. If the object specifies no namespace,
    /// `namespace` is used. Skips the object if no check uses it.
    pub fn declare(&mut self, mut object: Value, namespace: &str, place: FileLocation) {
        let Some(source) = FactSource::of(&object) else {
            return;
        };
        if source.is_namespaced() && object["metadata"]["namespace"].is_null() {
            object["metadata"]["namespace"] = namespace.into();
        }
        let key = ObjectKey::of(source.resource_type().kind, &object);
        self.places.insert(key.clone(), place);
        self.coverage.entry(source).or_insert(Coverage::Partial);
        self.insert(source, &key, object);
    }

    fn insert(&mut self, source: FactSource, key: &ObjectKey, mut object: Value) -> bool {
        if !source.is_relevant(&key.name) {
            return false;
        }
        let exceptions = Exceptions::read(&object);
        let has_exceptions = exceptions.is_some() || self.exceptions.contains_key(key);
        replace(&mut self.exceptions, key, exceptions);
        match source {
            FactSource::Nodes => {
                let node = node::reduce(&object);
                return self.others.insert(key.clone(), node.clone()) != Some(node)
                    || has_exceptions;
            }
            // The checks only need to know that the policy exists.
            FactSource::NetworkPolicies => replace(&mut self.others, key, Some(Value::Null)),
            FactSource::Crds => {
                let metadata = json!({"annotations": {VERSION_ANNOTATION: object["metadata"]["annotations"][VERSION_ANNOTATION]}});
                replace(&mut self.others, key, Some(json!({"metadata": metadata})));
            }
            FactSource::Pods if object["status"].is_null() => {
                // A pod without a status comes from a manifest file, so treat it as a workload.
                replace(&mut self.workloads, key, WorkloadFacts::read(key, object));
            }
            FactSource::Pods => {
                remove_managed_fields(&mut object);
                let pod = serde_json::from_value(object).ok();
                let pod = pod.and_then(|pod| PodFacts::read(key, &pod));
                if pod.as_ref().is_none_or(|pod| !pod.is_ready()) {
                    self.probes.remove(key);
                }
                replace(&mut self.pods, key, pod.map(Box::new));
            }
            FactSource::Services => replace(&mut self.app_services, key, AppService::read(object)),
            FactSource::Resources(kind) => {
                replace(&mut self.resources, key, Resource::new(kind, object));
            }
            _ if source.has_templates() && Service::read(key, &object).is_none() => {
                remove_managed_fields(&mut object);
                replace(&mut self.workloads, key, WorkloadFacts::read(key, object));
            }
            _ => replace(&mut self.others, key, Some(object)),
        }
        true
    }
}

/// Removes the largest part of a pod or a workload before the object is converted or copied.
fn remove_managed_fields(object: &mut Value) {
    if let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut) {
        metadata.remove("managedFields");
    }
}

fn replace<T>(objects: &mut BTreeMap<ObjectKey, T>, key: &ObjectKey, object: Option<T>) {
    match object {
        Some(object) => drop(objects.insert(key.clone(), object)),
        None => drop(objects.remove(key)),
    }
}
