//! What checks and pages ask of facts.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::Deserialize;
use serde_json::Value;
use trilby_model::Kind;
use trilby_operator_core::resource::Resource;
use trilby_sentry_core::rotation::KnownRoots;
use trilby_sidecar::is_setting;

use super::{Coverage, INJECTOR, SCHEDULER};
use crate::{Facts, ObjectKey, Pod, Service, Source, Workload};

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
        let trusted = if source.is_of_control_plane() {
            self.injector_namespaces()
        } else {
            BTreeSet::new()
        };
        let objects = self.of_kind(source);
        objects.filter(move |(key, _)| trusted.is_empty() || trusted.contains(&*key.namespace))
    }

    fn of_kind(&self, source: Source) -> impl Iterator<Item = (&ObjectKey, &Value)> {
        let kind = source.resource_type().kind;
        let range = self.others.range(ObjectKey::new(kind, "", "")..);
        range.take_while(move |(key, _)| *key.kind == *kind)
    }

    /// Where control planes are: anybody may give a workload their labels, but only an administrator points
    /// a webhook at a namespace. Without any webhook, what looks like a control plane is taken for one.
    fn injector_namespaces(&self) -> BTreeSet<&str> {
        let webhooks = self.of_kind(Source::Webhooks);
        let webhooks = webhooks.flat_map(|(_, it)| it["webhooks"].as_array().into_iter().flatten());
        let services = webhooks.map(|it| &it["clientConfig"]["service"]);
        let injectors = services.filter(|it| it["name"] == INJECTOR);
        injectors
            .filter_map(|it| it["namespace"].as_str())
            .collect()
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

    /// The schedulers among them.
    pub fn schedulers(&self) -> impl Iterator<Item = Service<'_>> {
        self.services().filter(|it| it.name == SCHEDULER)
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

    /// Those of one namespace.
    pub(crate) fn components_in(&self, namespace: &str) -> impl Iterator<Item = &Resource> {
        let first = ObjectKey::new(Kind::Component.name(), namespace, "");
        let all = self.resources.range(first..).map(|it| it.1);
        all.take_while(move |it| it.kind() == Kind::Component && it.namespace() == namespace)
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
    pub fn settings(&self, key: &ObjectKey) -> BTreeMap<String, (String, trilby_sidecar::Source)> {
        let mut settings = self.defaults(&key.namespace);
        let own = self
            .workloads
            .get(key)
            .into_iter()
            .flat_map(|it| &it.annotations);
        for (name, value) in own.filter(|(_, value)| !value.is_empty()) {
            settings.insert(
                name.to_string(),
                (value.to_string(), trilby_sidecar::Source::Pod),
            );
        }
        settings
    }

    /// The same for pods of a namespace that have no annotations.
    pub(crate) fn defaults(
        &self,
        namespace: &str,
    ) -> BTreeMap<String, (String, trilby_sidecar::Source)> {
        let read = |it: &Value| BTreeMap::<String, String>::deserialize(it).unwrap_or_default();
        let mut injectors = self.services().filter(|it| it.name == INJECTOR);
        let defaults = injectors.find_map(|it| it.variable("SIDECAR_DEFAULTS"));
        let defaults = defaults.and_then(|it| serde_json::from_str(it).ok());
        let namespace = self.others.get(&ObjectKey::of_namespace(namespace));
        let namespace = namespace.map(|it| read(&it["metadata"]["annotations"]));
        let places = [
            (trilby_sidecar::Source::Cluster, defaults),
            (trilby_sidecar::Source::Namespace, namespace),
        ];
        let all = places.into_iter().flat_map(|(source, annotations)| {
            let annotations = annotations.into_iter().flatten();
            let annotations = annotations.filter(|(name, it)| is_setting(name) && !it.is_empty());
            annotations.map(move |(name, value)| (name, (value, source)))
        });
        all.collect()
    }
}
