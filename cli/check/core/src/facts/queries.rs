//! Read access to the facts, for the checks and the console pages.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use jiff::Timestamp;
use serde::Deserialize;
use serde_json::Value;
use trilby_crds::api_key::ApiKey;
use trilby_crds::sidecar_rollout::SidecarRolloutStatus;
use trilby_model::Kind;
use trilby_operator_core::resource::Resource;
use trilby_sentry_core::ca::KnownRoots;
use trilby_sidecar::{Defaults, is_setting};

use super::{Coverage, INJECTOR, SCHEDULER, ScopeIndex, service::ROLLOUTS, workload::Settings};
use crate::{FactSource, Facts, ObjectKey, PodFacts, Service, WorkloadFacts};

impl Facts {
    /// Returns the time that the checks treat as the current time.
    pub fn time(&self) -> Timestamp {
        self.time
    }

    /// Returns the namespaces of all known objects.
    pub fn namespaces(&self) -> BTreeSet<String> {
        let names: BTreeSet<&str> = self.keys().map(|key| &*key.namespace).collect();
        let names = names.into_iter().filter(|name| !name.is_empty());
        names.map(str::to_owned).collect()
    }

    /// Returns the pods that are related to Dapr.
    pub fn pods(&self) -> impl Iterator<Item = (&ObjectKey, &PodFacts)> {
        self.pods.iter().map(|(key, pod)| (key, &**pod))
    }

    /// Returns the workloads whose pods are related to Dapr.
    pub fn workloads(&self) -> impl Iterator<Item = (&ObjectKey, &WorkloadFacts)> {
        self.workloads.iter()
    }

    /// Returns the Dapr resources that sidecars load, such as Components.
    pub fn resources(&self) -> impl Iterator<Item = (&ObjectKey, &Resource)> {
        self.resources.iter()
    }

    /// Returns the app ID of a pod or a workload, if it is known.
    pub fn app_id(&self, key: &ObjectKey) -> Option<&str> {
        let of_pod = || self.pods.get(key)?.app_id.as_deref();
        let of_workload = || self.workloads.get(key)?.app_id();
        of_pod().or_else(of_workload)
    }

    /// Returns the trust bundle key and the root certificates of each control plane. Skips trust
    /// bundles that sentry has not filled yet.
    pub fn roots(&self) -> impl Iterator<Item = (&ObjectKey, KnownRoots)> {
        let bundles = self.objects(FactSource::TrustBundles);
        let roots = bundles.filter_map(|(key, bundle)| {
            let roots = KnownRoots::from_pem(bundle["data"]["ca.crt"].as_str()?);
            Some((key, roots))
        });
        roots.filter(|(_, roots)| roots.not_after().is_some())
    }

    /// Returns true if all objects of `source` were read. In that case, an object that is missing
    /// from the facts does not exist.
    pub fn is_complete(&self, source: FactSource) -> bool {
        self.coverage.get(&source) == Some(&Coverage::Complete)
    }

    /// Returns the first read error if no source could be read.
    pub fn unread(&self) -> Option<&str> {
        let mut causes = self.coverage.values().map(|coverage| match coverage {
            Coverage::Unread(cause) => Some(&**cause),
            _ => None,
        });
        let first = causes.next()??;
        causes.all(|cause| cause.is_some()).then_some(first)
    }

    /// Returns the objects of `source` that are stored as JSON. If the namespace of any injector is
    /// known, control plane objects outside the injectors' namespaces are skipped.
    pub(crate) fn objects(&self, source: FactSource) -> impl Iterator<Item = (&ObjectKey, &Value)> {
        let trusted = if source.belongs_to_control_plane() {
            self.injector_namespaces()
        } else {
            BTreeSet::new()
        };
        let objects = self.of_kind(source);
        objects.filter(move |(key, _)| trusted.is_empty() || trusted.contains(&*key.namespace))
    }

    fn of_kind(&self, source: FactSource) -> impl Iterator<Item = (&ObjectKey, &Value)> {
        let kind = source.resource_type().kind;
        let range = self.others.range(ObjectKey::new(kind, "", "")..);
        range
            .take_while(move |(key, _)| *key.kind == *kind)
            .filter(move |(key, _)| source.is_relevant(&key.name))
    }

    /// Returns the namespaces that contain a control plane, as identified by injector webhooks.
    ///
    /// Any tenant can put control plane labels on a workload, but only an administrator can point a
    /// webhook at a namespace. If there is no webhook, the set is empty and the labels are trusted.
    fn injector_namespaces(&self) -> BTreeSet<&str> {
        let webhooks = self.of_kind(FactSource::Webhooks);
        let webhooks =
            webhooks.flat_map(|(_, object)| object["webhooks"].as_array().into_iter().flatten());
        let services = webhooks.map(|webhook| &webhook["clientConfig"]["service"]);
        let injectors = services.filter(|service| service["name"] == INJECTOR);
        injectors
            .filter_map(|service| service["namespace"].as_str())
            .collect()
    }

    /// Returns the `SharedInstance` objects. Each describes an app whose pods share a daprd.
    pub fn shared_instances(&self) -> impl Iterator<Item = (&ObjectKey, &Value)> {
        self.objects(FactSource::SharedInstances)
    }

    /// Returns the `ApiKey` objects that can be parsed.
    pub fn api_keys(&self) -> impl Iterator<Item = (&ObjectKey, ApiKey)> {
        let keys = self.objects(FactSource::ApiKeys);
        keys.filter_map(|(object, key)| Some((object, ApiKey::deserialize(key).ok()?)))
    }

    /// Returns the status of each control plane's sidecar rollout. A rollout stays behind when
    /// rollouts are disabled, so only those with a controller are returned.
    pub fn rollouts(&self) -> impl Iterator<Item = (&ObjectKey, SidecarRolloutStatus)> {
        let has_controller = |key: &ObjectKey| {
            let mut services = self.services();
            services
                .any(|service| service.name == ROLLOUTS && service.key.namespace == key.namespace)
        };
        let rollouts = self
            .objects(FactSource::SidecarRollouts)
            .filter(move |(key, _)| has_controller(key));
        rollouts.filter_map(|(key, rollout)| {
            Some((key, Deserialize::deserialize(&rollout["status"]).ok()?))
        })
    }

    /// Returns the workloads that have sidecar injection enabled.
    pub(crate) fn with_sidecar(&self) -> impl Iterator<Item = (&ObjectKey, &WorkloadFacts)> {
        self.workloads
            .iter()
            .filter(|(_, workload)| workload.has_sidecar())
    }

    /// Returns the services of all control planes.
    pub fn services(&self) -> impl Iterator<Item = Service<'_>> {
        let workloads = [FactSource::Deployments, FactSource::StatefulSets];
        let all = workloads
            .into_iter()
            .flat_map(|source| self.objects(source));
        all.filter_map(|(key, workload)| Service::read(key, workload))
    }

    /// Returns true if an injector is known. Without one, no sidecar can be reported as outdated.
    pub fn has_injector(&self) -> bool {
        self.services().any(|service| service.name == INJECTOR)
    }

    /// Returns the scheduler of each control plane.
    pub fn schedulers(&self) -> impl Iterator<Item = Service<'_>> {
        self.services().filter(|service| service.name == SCHEDULER)
    }

    /// Returns the pods of a control plane service.
    pub fn pods_of(&self, service: Service<'_>) -> impl Iterator<Item = (&ObjectKey, &PodFacts)> {
        let name = service.name;
        let namespace = service.key.namespace.clone();
        let pods = self.pods.range(ObjectKey::new("Pod", &namespace, "")..);
        let pods = pods.take_while(move |(key, _)| key.namespace == namespace);
        pods.filter_map(move |(key, pod)| (pod.service == Some(name)).then_some((key, &**pod)))
    }

    /// Returns the namespace and app ID of every app that has a pod or a workload.
    pub(crate) fn apps(&self) -> BTreeSet<(&str, &str)> {
        let pods = self.pods.iter();
        let pods = pods.filter_map(|(key, pod)| Some((key, pod.app_id.as_deref()?)));
        let workloads = self.workloads.iter();
        let workloads = workloads.filter_map(|(key, workload)| Some((key, workload.app_id()?)));
        let all = pods.chain(workloads);
        all.map(|(key, id)| (&*key.namespace, id)).collect()
    }

    pub(crate) fn resource(&self, kind: Kind, namespace: &str, name: &str) -> Option<&Resource> {
        let key = ObjectKey::new(kind.name(), namespace, name);
        self.resources.get(&key)
    }

    /// Returns the Components, grouped by namespace.
    pub(crate) fn components(&self) -> BTreeMap<&str, Vec<&Resource>> {
        let mut components = BTreeMap::<_, Vec<_>>::new();
        for resource in self
            .resources
            .values()
            .filter(|resource| resource.kind() == Kind::Component)
        {
            components
                .entry(resource.namespace())
                .or_default()
                .push(resource);
        }
        components
    }

    /// Returns the resources of one kind that `is_selected` accepts, by the apps that load them.
    pub(crate) fn by_scope(
        &self,
        kind: Kind,
        is_selected: impl Fn(&Resource) -> bool,
    ) -> ScopeIndex<'_> {
        let all = self.resources.values();
        all.filter(|resource| resource.kind() == kind && is_selected(resource))
            .collect()
    }

    /// Returns the Components of one namespace.
    pub(crate) fn components_in(&self, namespace: &str) -> impl Iterator<Item = &Resource> {
        let first = ObjectKey::new(Kind::Component.name(), namespace, "");
        let all = self.resources.range(first..).map(|(_, resource)| resource);
        all.take_while(move |resource| {
            resource.kind() == Kind::Component && resource.namespace() == namespace
        })
    }

    /// Returns the key and spec of each resource of one kind.
    pub(crate) fn specs(&self, kind: Kind) -> impl Iterator<Item = (&ObjectKey, Value)> {
        let all = self
            .resources
            .iter()
            .filter(move |(_, resource)| resource.kind() == kind);
        all.map(|(key, resource)| (key, resource.to_value()["spec"].take()))
    }

    /// Returns each workload that has sidecar injection enabled. Each item also holds the value
    /// that `read` returns for the spec of the workload's Configuration. The value is `None` if the
    /// workload has no known Configuration.
    ///
    /// Each Configuration is parsed only once, because thousands of workloads may share it.
    pub(crate) fn with_configuration<T: Clone>(
        &self,
        read: impl Fn(&Value) -> T,
    ) -> impl Iterator<Item = (&ObjectKey, &WorkloadFacts, Option<T>)> {
        let specs = self.specs(Kind::Configuration);
        let specs = specs.map(|(key, spec)| ((&*key.namespace, &*key.name), read(&spec)));
        let specs: BTreeMap<_, _> = specs.collect();
        self.with_sidecar().map(move |(key, workload)| {
            let name = workload.configuration().map(|name| (&*key.namespace, name));
            (
                key,
                workload,
                name.and_then(|name| specs.get(&name).cloned()),
            )
        })
    }

    /// Returns each workload that has sidecar injection enabled, with the defaults of its namespace.
    pub(crate) fn with_defaults(
        &self,
    ) -> impl Iterator<Item = (&ObjectKey, &WorkloadFacts, Rc<Settings>)> {
        let mut known = BTreeMap::new();
        self.with_sidecar().map(move |(key, workload)| {
            let defaults = known
                .entry(&key.namespace)
                .or_insert_with_key(|namespace| Rc::new(self.defaults(namespace)));
            (key, workload, Rc::clone(defaults))
        })
    }

    /// Returns the effective value and the origin of each sidecar setting for a workload's pods.
    ///
    /// Pod annotations take precedence over namespace annotations, which take precedence over the
    /// injector's defaults.
    pub fn settings(&self, key: &ObjectKey) -> Settings {
        let mut settings = self.defaults(&key.namespace);
        let own = self
            .workloads
            .get(key)
            .into_iter()
            .flat_map(|workload| &workload.annotations);
        for (name, value) in own.filter(|(_, value)| !value.is_empty()) {
            settings.insert(
                name.to_string(),
                (value.to_string(), trilby_sidecar::SettingOrigin::Pod),
            );
        }
        settings
    }

    /// Returns the default value and the origin of each sidecar setting in a namespace. Pod
    /// annotations can override these defaults.
    pub(crate) fn defaults(&self, namespace: &str) -> Settings {
        let read =
            |value: &Value| BTreeMap::<String, String>::deserialize(value).unwrap_or_default();
        let mut injectors = self.services().filter(|service| service.name == INJECTOR);
        let defaults = injectors.find_map(|injector| injector.variable("SIDECAR_DEFAULTS"));
        let defaults = defaults.and_then(|json| serde_json::from_str(json).ok());
        let namespace = self.others.get(&ObjectKey::of_namespace(namespace));
        let namespace = namespace.map(|namespace| read(&namespace["metadata"]["annotations"]));
        let namespace = namespace.map(|all| Defaults::of_namespace(all).0.into_annotations());
        let places = [
            (trilby_sidecar::SettingOrigin::Cluster, defaults),
            (trilby_sidecar::SettingOrigin::Namespace, namespace),
        ];
        let all = places.into_iter().flat_map(|(source, annotations)| {
            let annotations = annotations.into_iter().flatten();
            let annotations =
                annotations.filter(|(name, value)| is_setting(name) && !value.is_empty());
            annotations.map(move |(name, value)| (name, (value, source)))
        });
        all.collect()
    }
}
