//! What is known of a cluster, reduced to what checks look at.

mod app_service;
mod pod;
mod service;
mod source;
mod workload;

use std::collections::{BTreeMap, BTreeSet};

use injector_core::is_setting;
use jiff::Timestamp;
use operator_core::kind::Kind;
use operator_core::resource::Resource;
use sentry_core::rotation::KnownRoots;
use serde::Deserialize;
use serde_json::Value;

pub(crate) use app_service::AppService;
pub use pod::{Container, Pod};
pub use service::Service;
pub(crate) use service::{INJECTOR, NEEDED, OPERATOR, PLACEMENT, SCHEDULER, SENTRY};
pub use source::Source;
pub use workload::Workload;

use crate::exceptions::Exceptions;
use crate::{FileLocation, ObjectKey};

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
    pub(crate) exceptions: BTreeMap<ObjectKey, Exceptions>,
    pub(crate) places: BTreeMap<ObjectKey, FileLocation>,
}

/// How facts are gathered.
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

    /// Adds or replaces an object, as the API server has it.
    pub fn apply(&mut self, source: Source, object: Value) {
        let key = ObjectKey::of(source.resource_type().kind, &object);
        self.insert(source, &key, object);
    }

    /// Forgets an object that was deleted.
    pub fn delete(&mut self, key: &ObjectKey) {
        self.pods.remove(key);
        self.workloads.remove(key);
        self.resources.remove(key);
        self.app_services.remove(key);
        self.others.remove(key);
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

    fn insert(&mut self, source: Source, key: &ObjectKey, object: Value) {
        if !source.wants(&key.name) {
            return;
        }
        replace(&mut self.exceptions, key, Exceptions::read(&object));
        match source {
            Source::Pods if object["status"].is_null() => {
                // Of a file: nothing runs yet.
                replace(&mut self.workloads, key, Workload::read(key, object));
            }
            Source::Pods => {
                let pod = serde_json::from_value(object).ok();
                let pod = pod.and_then(|it| Pod::read(key, &it));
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
    }
}

fn replace<T>(objects: &mut BTreeMap<ObjectKey, T>, key: &ObjectKey, object: Option<T>) {
    match object {
        Some(object) => drop(objects.insert(key.clone(), object)),
        None => drop(objects.remove(key)),
    }
}

/// What checks and pages ask.
impl Facts {
    /// As of when things are checked.
    pub fn time(&self) -> Timestamp {
        self.time
    }

    /// The namespaces of all that is known.
    pub fn namespaces(&self) -> BTreeSet<String> {
        let names: BTreeSet<&str> = self.keys().map(|key| &*key.namespace).collect();
        let names = names.into_iter().filter(|name| !name.is_empty());
        names.map(str::to_owned).collect()
    }

    /// Pods that have to do with Dapr.
    pub fn pods(&self) -> impl Iterator<Item = (&ObjectKey, &Pod)> {
        self.pods.iter().map(|(key, pod)| (key, &**pod))
    }

    /// Workloads whose pods have to do with Dapr.
    pub fn workloads(&self) -> impl Iterator<Item = (&ObjectKey, &Workload)> {
        self.workloads.iter()
    }

    /// What sidecars read.
    pub fn resources(&self) -> impl Iterator<Item = (&ObjectKey, &Resource)> {
        self.resources.iter()
    }

    /// The app that a pod or a workload runs, if it is known.
    pub fn app_id(&self, key: &ObjectKey) -> Option<&str> {
        let of_pod = || self.pods.get(key)?.app_id.as_deref();
        let of_workload = || self.workloads.get(key)?.app_id();
        of_pod().or_else(of_workload)
    }

    /// The roots of each control plane, by its trust bundle, once sentry has written them.
    pub fn roots(&self) -> impl Iterator<Item = (&ObjectKey, KnownRoots)> {
        let bundles = self.objects(Source::TrustBundles);
        let roots = bundles.filter_map(|(key, bundle)| {
            let roots = KnownRoots::from_pem(bundle["data"]["ca.crt"].as_str()?);
            Some((key, roots))
        });
        roots.filter(|(_, roots)| roots.end().is_some())
    }

    /// Whether what is not there is missing.
    pub fn is_complete(&self, source: Source) -> bool {
        self.coverage.get(&source) == Some(&Coverage::Complete)
    }

    /// Why nothing could be read, if that is so.
    pub fn unread(&self) -> Option<&str> {
        let mut causes = self.coverage.values().map(|coverage| match coverage {
            Coverage::Unread(cause) => Some(&**cause),
            _ => None,
        });
        let first = causes.next()??;
        causes.all(|it| it.is_some()).then_some(first)
    }

    /// Objects of a source of which there are few.
    pub(crate) fn objects(&self, source: Source) -> impl Iterator<Item = (&ObjectKey, &Value)> {
        let kind = source.resource_type().kind;
        let range = self.others.range(ObjectKey::new(kind, "", "")..);
        range.take_while(move |(key, _)| *key.kind == *kind)
    }

    /// The apps whose pods share a daprd, as `SharedInstance` objects.
    pub fn shared_instances(&self) -> impl Iterator<Item = (&ObjectKey, &Value)> {
        self.objects(Source::SharedInstances)
    }

    /// Workloads whose pods ask for a sidecar.
    pub(crate) fn with_sidecar(&self) -> impl Iterator<Item = (&ObjectKey, &Workload)> {
        self.workloads.iter().filter(|(_, it)| it.has_sidecar())
    }

    /// The services of all control planes.
    pub fn services(&self) -> impl Iterator<Item = Service<'_>> {
        let workloads = [Source::Deployments, Source::StatefulSets];
        let all = workloads.into_iter().flat_map(|it| self.objects(it));
        all.filter_map(|(key, workload)| Service::read(key, workload))
    }

    /// The schedulers that are no tenant's: anybody may give a workload their label, but only an
    /// administrator points a webhook at a namespace.
    pub fn schedulers(&self) -> impl Iterator<Item = Service<'_>> {
        let is_called = move |namespace: &str| {
            let mut webhooks = self.objects(Source::Webhooks);
            webhooks.any(|(_, it)| {
                it["webhooks"][0]["clientConfig"]["service"]["namespace"] == namespace
            })
        };
        let services = self.services();
        services.filter(move |it| it.name == SCHEDULER && is_called(&it.key.namespace))
    }

    /// The pods of a service.
    pub fn pods_of(&self, service: Service<'_>) -> impl Iterator<Item = (&ObjectKey, &Pod)> {
        let (name, namespace) = (service.name, service.key.namespace.clone());
        let pods = self.pods.range(ObjectKey::new("Pod", &namespace, "")..);
        let pods = pods.take_while(move |(key, _)| key.namespace == namespace);
        pods.filter_map(move |(key, pod)| (pod.service == Some(name)).then_some((key, &**pod)))
    }

    /// Namespace and app ID of pods, and of workloads that could have some.
    pub(crate) fn apps(&self) -> BTreeSet<(&str, &str)> {
        let pods = self.pods.iter();
        let pods = pods.filter_map(|(key, pod)| Some((key, pod.app_id.as_deref()?)));
        let workloads = self.workloads.iter();
        let workloads = workloads.filter_map(|(key, it)| Some((key, it.app_id()?)));
        let all = pods.chain(workloads);
        all.map(|(key, id)| (&*key.namespace, id)).collect()
    }

    pub(crate) fn resource(&self, kind: Kind, namespace: &str, name: &str) -> Option<&Resource> {
        let key = ObjectKey::new(kind.name(), namespace, name);
        self.resources.get(&key)
    }

    /// The Components of each namespace that has some.
    pub(crate) fn components(&self) -> BTreeMap<&str, Vec<&Resource>> {
        let mut components = BTreeMap::<_, Vec<_>>::new();
        for resource in self
            .resources
            .values()
            .filter(|it| it.kind() == Kind::Component)
        {
            components
                .entry(resource.namespace())
                .or_default()
                .push(resource);
        }
        components
    }

    /// The resources of a kind with their specs.
    pub(crate) fn specs(&self, kind: Kind) -> impl Iterator<Item = (&ObjectKey, Value)> {
        let all = self.resources.iter().filter(move |it| it.1.kind() == kind);
        all.map(|(key, resource)| (key, resource.to_value()["spec"].take()))
    }

    /// Workloads whose pods ask for a sidecar, each with what `read` takes from the spec of its
    /// Configuration, if it has one. That is parsed once, for thousands may share it.
    pub(crate) fn with_configuration<T: Clone>(
        &self,
        read: impl Fn(&Value) -> T,
    ) -> impl Iterator<Item = (&ObjectKey, &Workload, Option<T>)> {
        let specs = self.specs(Kind::Configuration);
        let specs = specs.map(|(key, spec)| ((&*key.namespace, &*key.name), read(&spec)));
        let specs: BTreeMap<_, _> = specs.collect();
        self.with_sidecar().map(move |(key, workload)| {
            let name = workload.configuration().map(|it| (&*key.namespace, it));
            (key, workload, name.and_then(|it| specs.get(&it).cloned()))
        })
    }

    /// What holds for the pods of a workload, if it is known: their own annotations, then those of
    /// their namespace, then the injector's defaults. Each with where it comes from.
    pub fn settings(&self, key: &ObjectKey) -> BTreeMap<String, (String, injector_core::Source)> {
        let mut settings = self.defaults(&key.namespace);
        let own = self
            .workloads
            .get(key)
            .into_iter()
            .flat_map(|it| &it.annotations);
        for (name, value) in own.filter(|(_, value)| !value.is_empty()) {
            settings.insert(
                name.to_string(),
                (value.to_string(), injector_core::Source::Pod),
            );
        }
        settings
    }

    /// The same for pods of a namespace that have no annotations.
    pub(crate) fn defaults(
        &self,
        namespace: &str,
    ) -> BTreeMap<String, (String, injector_core::Source)> {
        let read = |it: &Value| BTreeMap::<String, String>::deserialize(it).unwrap_or_default();
        let mut injectors = self.services().filter(|it| it.name == INJECTOR);
        let defaults = injectors.find_map(|it| it.variable("SIDECAR_DEFAULTS"));
        let defaults = defaults.and_then(|it| serde_json::from_str(it).ok());
        let namespace = self.others.get(&ObjectKey::of_namespace(namespace));
        let namespace = namespace.map(|it| read(&it["metadata"]["annotations"]));
        let places = [
            (injector_core::Source::Cluster, defaults),
            (injector_core::Source::Namespace, namespace),
        ];
        let all = places.into_iter().flat_map(|(source, annotations)| {
            let annotations = annotations.into_iter().flatten();
            let annotations = annotations.filter(|(name, it)| is_setting(name) && !it.is_empty());
            annotations.map(move |(name, value)| (name, (value, source)))
        });
        all.collect()
    }
}
