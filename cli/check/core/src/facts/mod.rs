//! What is known of a cluster, reduced to what checks look at.

mod app_service;
mod metadata;
mod metrics;
mod node;
mod pod;
mod probes;
mod queries;
mod service;
mod source;
mod workload;

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde_json::{Value, json};
use trilby_crds::VERSION_ANNOTATION;
use trilby_operator_core::resource::Resource;

use crate::exceptions::Exceptions;
use crate::{FileLocation, ObjectKey};

pub(crate) use app_service::AppService;
pub(crate) use metadata::Metadata;
pub(crate) use metrics::Metrics;
pub use pod::{Container, Pod};
pub(crate) use probes::Answer;
pub use service::Service;
pub(crate) use service::{INJECTOR, NEEDED, OPERATOR, PLACEMENT, SCHEDULER, SENTRY};
pub use source::Source;
pub use workload::Workload;

/// How much is known of a source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Coverage {
    /// All there is.
    Complete,
    /// What some files say.
    Partial,
    /// Nothing, and why.
    Unread(String),
}

/// What a control plane is to become.
#[derive(Debug)]
pub(crate) struct Target {
    /// The version of the chart.
    pub(crate) version: String,
    /// Its values.
    pub(crate) values: Value,
}

/// What is known of a cluster, or of files. Objects may be applied again when they change.
#[derive(Debug, Default)]
pub struct Facts {
    pub(crate) time: Timestamp,
    /// Major and minor version.
    pub(crate) kubernetes: Option<(u32, u32)>,
    pub(crate) target: Option<Target>,
    pub(crate) coverage: BTreeMap<Source, Coverage>,
    /// Boxed, for the nodes of a map that is filled in order stay half empty.
    pub(crate) pods: BTreeMap<ObjectKey, Box<Pod>>,
    /// Those of apps.
    pub(crate) workloads: BTreeMap<ObjectKey, Workload>,
    pub(crate) resources: BTreeMap<ObjectKey, Resource>,
    pub(crate) app_services: BTreeMap<ObjectKey, AppService>,
    /// Those of which there are few, as they are; checks also ask who wrote them.
    others: BTreeMap<ObjectKey, Value>,
    /// By pod.
    probes: BTreeMap<ObjectKey, probes::Probe>,
    pub(crate) exceptions: BTreeMap<ObjectKey, Exceptions>,
    pub(crate) places: BTreeMap<ObjectKey, FileLocation>,
}

impl Facts {
    /// Nothing is known yet, as of this time.
    pub fn new(time: Timestamp) -> Self {
        Self {
            time,
            ..Self::default()
        }
    }

    /// Takes note of the version of Kubernetes; some append a sign to the minor part.
    pub fn set_kubernetes(&mut self, major: &str, minor: &str) {
        let minor = minor.trim_end_matches(|c: char| !c.is_ascii_digit());
        self.kubernetes = major.parse().ok().zip(minor.parse().ok());
    }

    /// What was found before is checked as of this time.
    pub fn set_time(&mut self, time: Timestamp) {
        self.time = time;
    }

    /// The control plane is to be upgraded to this version of the chart, with these values.
    pub fn set_target(&mut self, version: String, values: Value) {
        self.target = Some(Target { version, values });
    }

    /// All objects of the source were applied.
    pub fn complete(&mut self, source: Source) {
        self.coverage.insert(source, Coverage::Complete);
    }

    /// The source could not be read, for this reason.
    pub fn fail(&mut self, source: Source, cause: String) {
        self.coverage.insert(source, Coverage::Unread(cause));
    }

    /// Adds or replaces an object, as the API server has it. Returns whether checks may find something else now.
    pub fn apply(&mut self, source: Source, object: Value) -> bool {
        let key = ObjectKey::of(source.resource_type().kind, &object);
        self.insert(source, &key, object)
    }

    /// Forgets an object that was deleted.
    pub fn delete(&mut self, key: &ObjectKey) {
        self.pods.remove(key);
        self.workloads.remove(key);
        self.resources.remove(key);
        self.app_services.remove(key);
        self.others.remove(key);
        self.probes.remove(key);
        self.exceptions.remove(key);
    }

    /// Forgets all objects of the source but these, since there are no others.
    pub fn prune(&mut self, source: Source, there: &BTreeSet<ObjectKey>) {
        let kind = source.resource_type().kind;
        let known = self.keys().chain(self.exceptions.keys());
        let gone = known.filter(|it| it.kind == kind && !there.contains(it));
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

    /// Adds or replaces an object, as a file has it; `namespace` is for those that name none. What no
    /// check looks at is passed over.
    pub fn declare(&mut self, mut object: Value, namespace: &str, place: FileLocation) {
        let Some(source) = Source::of(&object) else {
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

    fn insert(&mut self, source: Source, key: &ObjectKey, object: Value) -> bool {
        if !source.wants(&key.name) {
            return false;
        }
        let exceptions = Exceptions::read(&object);
        let has_exceptions = exceptions.is_some() || self.exceptions.contains_key(key);
        replace(&mut self.exceptions, key, exceptions);
        match source {
            Source::Nodes => {
                let node = node::reduce(&object);
                return self.others.insert(key.clone(), node.clone()) != Some(node)
                    || has_exceptions;
            }
            // That they are there is all that matters.
            Source::NetworkPolicies => replace(&mut self.others, key, Some(Value::Null)),
            Source::Definitions => {
                let metadata = json!({"annotations": {VERSION_ANNOTATION: object["metadata"]["annotations"][VERSION_ANNOTATION]}});
                replace(&mut self.others, key, Some(json!({"metadata": metadata})));
            }
            Source::Pods if object["status"].is_null() => {
                // Of a file: nothing runs yet.
                replace(&mut self.workloads, key, Workload::read(key, object));
            }
            Source::Pods => {
                let pod = serde_json::from_value(object).ok();
                let pod = pod.and_then(|it| Pod::read(key, &it));
                if pod.as_ref().is_none_or(|it| !it.is_ready()) {
                    self.probes.remove(key);
                }
                replace(&mut self.pods, key, pod.map(Box::new));
            }
            Source::Services => replace(&mut self.app_services, key, AppService::read(object)),
            Source::Resources(kind) => {
                replace(&mut self.resources, key, Resource::new(kind, object));
            }
            _ if source.has_templates() && Service::read(key, &object).is_none() => {
                replace(&mut self.workloads, key, Workload::read(key, object));
            }
            _ => replace(&mut self.others, key, Some(object)),
        }
        true
    }
}

fn replace<T>(objects: &mut BTreeMap<ObjectKey, T>, key: &ObjectKey, object: Option<T>) {
    match object {
        Some(object) => drop(objects.insert(key.clone(), object)),
        None => drop(objects.remove(key)),
    }
}
