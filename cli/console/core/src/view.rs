//! Filters cluster data by a user's permissions. This is the only place that decides which objects
//! are visible.

mod apps;

use std::collections::{BTreeMap, BTreeSet};

use trilby_check_core::{
    Facts, Finding, Ignored, LoopbackPort, ObjectKey, PodFacts, PodRequest, Report, Service,
    UnreadSource, WorkloadFacts,
};
use trilby_crds::api_key::ApiKey;
use trilby_crds::sidecar_rollout::SidecarRolloutStatus;
use trilby_diagnostics::Severity;
use trilby_model::{Kind, NamespacedName};
use trilby_operator_core::resource::Resource;
use trilby_sentry_core::ca::KnownRoots;
use trilby_traffic::{History, Traffic};

use crate::{AppIndex, Features, Found, LocalSidecar, Permission, PodEndpoint, Rights, app};

/// Maximum number of sidecars whose metrics the console reads per second, on average.
pub const SCRAPES_PER_SECOND: usize = 20;

/// The facts and findings of a cluster, filtered by the permissions of one user.
#[derive(Clone, Copy, Debug)]
pub struct View<'a> {
    facts: &'a Facts,
    report: &'a Report,
    apps: &'a AppIndex,
    rights: &'a Rights,
    history: Option<&'a History>,
    now: jiff::Timestamp,
    features: Features,
    found: Option<&'a Result<Found, String>>,
    /// The sidecars on the console's host. Set only if the console has no cluster.
    local: Option<&'a [LocalSidecar]>,
}

// === impl View ===

impl<'a> View<'a> {
    /// Creates the view of a user with `rights`. `report` and `apps` must be derived from `facts`.
    pub fn new(
        facts: &'a Facts,
        report: &'a Report,
        apps: &'a AppIndex,
        rights: &'a Rights,
    ) -> Self {
        Self {
            facts,
            report,
            apps,
            rights,
            history: None,
            now: facts.time(),
            features: Features::default(),
            found: None,
            local: None,
        }
    }

    /// Sets the current time. The default is the time of the facts.
    #[must_use]
    pub fn at(mut self, now: jiff::Timestamp) -> Self {
        self.now = now;
        self
    }

    /// Adds the recent traffic of all apps.
    #[must_use]
    pub fn with_history(mut self, history: &'a History) -> Self {
        self.history = Some(history);
        self
    }

    /// Sets the optional abilities that the console offers to this user.
    #[must_use]
    pub fn with_features(mut self, features: Features) -> Self {
        self.features = features;
        self
    }

    /// Adds the result of the page's [`crate::Lookup`], or the message of its error.
    #[must_use]
    pub fn with_found(mut self, found: Option<&'a Result<Found, String>>) -> Self {
        self.found = found;
        self
    }

    /// If `sidecars` is set, replaces the cluster with these sidecars on the console's host.
    #[must_use]
    pub fn with_local_sidecars(mut self, sidecars: Option<&'a [LocalSidecar]>) -> Self {
        self.local = sidecars;
        self
    }

    pub(crate) fn features(self) -> Features {
        self.features
    }

    pub(crate) fn found(self) -> Option<&'a Result<Found, String>> {
        self.found
    }

    pub(crate) fn local_sidecars(self) -> Option<&'a [LocalSidecar]> {
        self.local
    }

    pub(crate) fn has_cluster(self) -> bool {
        self.local.is_none()
    }

    /// Returns the recent totals of the visible apps that `is_selected` accepts. If `has_edges` is
    /// true, also returns the edges of all visible apps.
    pub(crate) fn traffic(
        self,
        is_selected: impl Fn(&NamespacedName) -> bool,
        has_edges: bool,
    ) -> Traffic {
        let is_visible = |name: &NamespacedName| self.allows(Permission::Pods, &name.namespace);
        let traffic = self.history.map(|history| Traffic {
            points: history.points(|name| is_visible(name) && is_selected(name)),
            edges: history.edges(|name| has_edges && is_visible(name)),
        });
        traffic.unwrap_or_default()
    }

    /// Returns the visible apps whose latest rates omit a sidecar, and the cause for each app.
    pub(crate) fn traffic_gaps(self) -> impl Iterator<Item = (&'a NamespacedName, &'a str)> {
        let gaps = self.history.into_iter().flat_map(History::gaps);
        gaps.filter(move |(name, _)| self.allows(Permission::Pods, &name.namespace))
    }

    /// Returns a request for the metrics of each visible sidecar that runs, with the sidecar's app.
    pub fn scrapes(self) -> Vec<(NamespacedName, PodRequest)> {
        let scrapes = self.pods().filter_map(|(key, pod)| {
            pod.sidecar()?.running_since?;
            let app = NamespacedName::new(&key.namespace, pod.app_id.as_deref()?);
            let endpoint = PodEndpoint::Metrics(pod.metrics_port);
            Some((app, PodRequest::new(key, pod, endpoint)))
        });
        scrapes.collect()
    }

    /// Returns the port of the workflow API in a pod that runs daprd.
    pub(crate) fn workflow_port(self, key: &ObjectKey, pod: &PodFacts) -> LoopbackPort {
        self.facts.workflow_port(key, pod)
    }

    /// Returns true if the checks know the daprd version that new pods get.
    pub(crate) fn knows_injected_version(self) -> bool {
        self.facts.has_injector()
    }

    /// Returns the schedulers regardless of the user's permissions. The Jobs page queries all
    /// schedulers and then filters the jobs by namespace.
    pub(crate) fn schedulers(self) -> impl Iterator<Item = Service<'a>> {
        self.facts.schedulers()
    }

    /// Returns true if the user can see the object. Cluster-scoped objects require cluster-wide
    /// access.
    fn shows(self, key: &ObjectKey) -> bool {
        let kind = Kind::ALL.into_iter().find(|kind| kind.name() == &*key.kind);
        match &*key.namespace {
            "" => self.rights.is_cluster_wide(),
            namespace => self.allows(
                kind.map_or(Permission::Pods, Permission::Resources),
                namespace,
            ),
        }
    }

    fn shows_finding(self, finding: &Finding) -> bool {
        self.shows(&finding.object) && (!finding.reveals_other_namespaces || self.is_cluster_wide())
    }

    pub(crate) fn allows(self, permission: Permission, namespace: &str) -> bool {
        self.rights.allow(permission, namespace)
    }

    /// Returns true if the user can list pods in all namespaces.
    pub(crate) fn is_cluster_wide(self) -> bool {
        self.rights.is_cluster_wide()
    }

    /// Returns true if all sources were read and the user can list every resource kind in the
    /// visible namespaces.
    pub(crate) fn is_complete(self) -> bool {
        self.rights.missing().is_none() && self.gaps().is_empty()
    }

    pub(crate) fn now(self) -> jiff::Timestamp {
        self.now
    }

    pub(crate) fn pods(self) -> impl Iterator<Item = (&'a ObjectKey, &'a PodFacts)> {
        self.facts.pods().filter(move |(key, _)| self.shows(key))
    }

    pub(crate) fn workloads(self) -> impl Iterator<Item = (&'a ObjectKey, &'a WorkloadFacts)> {
        self.facts
            .workloads()
            .filter(move |(key, _)| self.shows(key))
    }

    pub(crate) fn resources(self) -> impl Iterator<Item = (&'a ObjectKey, &'a Resource)> {
        self.facts
            .resources()
            .filter(move |(key, _)| self.shows(key))
    }

    /// Returns the resources that have a critical finding, by namespace. The result ignores the
    /// user's permissions, so use it only to compute an app's health state. The health state does
    /// not reveal resource names.
    pub(crate) fn faulty_resources(self) -> BTreeMap<&'a str, Vec<&'a Resource>> {
        let findings = self.report.findings.iter();
        let critical = findings.take_while(|finding| finding.severity == Severity::Critical);
        let critical: BTreeSet<_> = critical.map(|finding| &finding.object).collect();
        let mut faulty = BTreeMap::<_, Vec<_>>::new();
        for (key, resource) in self
            .facts
            .resources()
            .filter(|(key, _)| critical.contains(*key))
        {
            faulty.entry(&*key.namespace).or_default().push(resource);
        }
        faulty
    }

    pub(crate) fn shared_instances(
        self,
    ) -> impl Iterator<Item = (&'a ObjectKey, &'a serde_json::Value)> {
        let all = self.facts.shared_instances();
        all.filter(move |(key, _)| self.shows(key))
    }

    pub(crate) fn api_keys(self) -> impl Iterator<Item = (&'a ObjectKey, ApiKey)> {
        self.facts
            .api_keys()
            .filter(move |(key, _)| self.shows(key))
    }

    /// Returns the rollouts of the control planes that the user can see.
    pub(crate) fn rollouts(self) -> impl Iterator<Item = SidecarRolloutStatus> {
        let visible = self
            .facts
            .rollouts()
            .filter(move |(key, _)| self.shows(key));
        visible.map(|(_, status)| status)
    }

    pub(crate) fn services(self) -> impl Iterator<Item = Service<'a>> {
        self.facts
            .services()
            .filter(move |service| self.shows(service.key))
    }

    pub(crate) fn pods_of(self, service: Service<'a>) -> Vec<(&'a ObjectKey, &'a PodFacts)> {
        self.facts.pods_of(service).collect()
    }

    /// Returns a metrics request for each pod of `services`.
    pub(crate) fn metrics(
        self,
        services: impl Iterator<Item = Service<'a>>,
    ) -> impl Iterator<Item = PodRequest> {
        services.flat_map(move |service| {
            let pods = self.facts.pods_of(service);
            pods.map(move |(key, pod)| PodRequest::metrics(service, key, pod))
        })
    }

    pub(crate) fn roots(self) -> impl Iterator<Item = (&'a ObjectKey, KnownRoots)> {
        self.facts.roots().filter(move |(key, _)| self.shows(key))
    }

    pub(crate) fn findings(self) -> impl Iterator<Item = &'a Finding> {
        let all = self.report.findings.iter();
        all.filter(move |finding| self.shows_finding(finding))
    }

    pub(crate) fn ignored(self) -> impl Iterator<Item = &'a Ignored> {
        let all = self.report.ignored.iter();
        all.filter(move |ignored| self.shows_finding(&ignored.finding))
    }

    /// Returns the path of the page that has details about the object, if there is one.
    pub(crate) fn link(self, key: &ObjectKey) -> Option<String> {
        let namespace = &key.namespace;
        let name = &key.name;
        if let Some(kind) = Kind::ALL.into_iter().find(|kind| kind.name() == &*key.kind) {
            let plural = kind.resource_type().plural;
            return Some(format!("resources/{plural}/{namespace}/{name}"));
        }
        if key.kind == "ApiKey" {
            return Some("keys".to_owned());
        }
        let app_path = || Some(app::path(namespace, self.facts.app_id(key)?));
        let is_service = || {
            let mut services = self.services();
            services.any(|service| {
                service.key == key || self.facts.pods_of(service).any(|pod| pod.0 == key)
            })
        };
        let service_path = || is_service().then(|| "control-plane".to_owned());
        app_path().or_else(service_path)
    }

    /// Returns the sources that could not be read. All users can see this list.
    pub(crate) fn gaps(self) -> &'a [UnreadSource] {
        &self.report.not_read
    }

    /// Returns the error message `text` if the user has cluster-wide access, and a placeholder
    /// otherwise. An API server error can reveal the name of any object in the cluster.
    pub(crate) fn cause(self, text: &str) -> &str {
        if self.is_cluster_wide() {
            text
        } else {
            "error details require permission to list pods in all namespaces"
        }
    }

    /// Returns the effective settings of a workload's pods. Each entry holds the annotation name,
    /// the value and the origin of the value.
    pub(crate) fn settings(self, workload: &ObjectKey) -> Vec<(String, String, &'static str)> {
        let settings = self.facts.settings(workload).into_iter();
        let settings = settings.map(|(name, (value, source))| (name, value, source.as_str()));
        settings.collect()
    }

    /// Returns the Kubernetes version and the control plane version. All users see the Kubernetes
    /// version. The control plane version is `None` if the user cannot see the control plane.
    pub(crate) fn versions(self) -> [Option<&'a str>; 2] {
        let overview = &self.report.overview;
        let control_plane = self.services().next();
        let control_plane = control_plane.and(overview.control_plane.as_deref());
        [overview.kubernetes.as_deref(), control_plane]
    }
}
