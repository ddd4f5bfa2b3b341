//! What somebody sees: the one place that decides it.

use std::collections::{BTreeMap, BTreeSet};

use trilby_check_core::{
    Facts, Finding, Ignored, ObjectKey, Pod, PodRequest, Report, Service, UnreadSource, Workload,
};
use trilby_diagnostics::Severity;
use trilby_model::Kind;
use trilby_operator_core::resource::Resource;
use trilby_sentry_core::rotation::KnownRoots;

use crate::app_index::AppSummary;
use crate::{AppIndex, ClusterReport, ClusterReports, Permission, Rights, app};

/// Facts and findings, without what somebody has no right to.
#[derive(Clone, Copy, Debug)]
pub struct View<'a> {
    facts: &'a Facts,
    report: &'a Report,
    apps: &'a AppIndex,
    rights: &'a Rights,
    others: Option<&'a ClusterReports>,
}

// === impl View ===

impl<'a> View<'a> {
    /// That of somebody with these rights. Report and index are those of the facts.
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
            others: None,
        }
    }

    /// With what other clusters have reported.
    #[must_use]
    pub fn with_clusters(mut self, others: &'a ClusterReports) -> Self {
        self.others = Some(others);
        self
    }

    /// This cluster and those that report to it; none unless all of this one may be seen.
    pub(crate) fn clusters(self) -> Vec<(String, Option<(jiff::Timestamp, ClusterReport)>)> {
        if !self.is_cluster_wide() {
            return Vec::new();
        }
        let own = Some((self.now(), ClusterReport::of(self.report)));
        let others = self.others.cloned().unwrap_or_default();
        let all = [(self.report.name.clone(), own)].into_iter().chain(others);
        all.collect()
    }

    /// The schedulers, whoever looks: they are asked for the jobs of namespaces that may be seen.
    pub(crate) fn schedulers(self) -> impl Iterator<Item = Service<'a>> {
        self.facts.schedulers()
    }

    /// Whether an object may be seen. What is in no namespace is for those who may see all.
    fn shows(self, key: &ObjectKey) -> bool {
        let kind = Kind::ALL.into_iter().find(|it| it.name() == &*key.kind);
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

    /// Whether all that there is may be seen.
    pub(crate) fn is_cluster_wide(self) -> bool {
        self.rights.is_cluster_wide()
    }

    /// Whether everything was read, and may be seen in the namespaces that are shown.
    pub(crate) fn is_complete(self) -> bool {
        self.rights.missing().is_none() && self.gaps().is_empty()
    }

    pub(crate) fn now(self) -> jiff::Timestamp {
        self.facts.time()
    }

    /// Namespaces with their apps, as lists show them.
    pub(crate) fn namespaces(self) -> impl Iterator<Item = (&'a str, &'a [AppSummary])> {
        // The index is shared, so it may hold nothing that takes a further permission.
        let rights = &Rights {
            everywhere: [Permission::Pods].into(),
            ..Rights::default()
        };
        let all = self.apps.get(View { rights, ..self }).iter();
        let all = all.map(|(namespace, apps)| (&**namespace, &**apps));
        all.filter(move |it| self.allows(Permission::Pods, it.0))
    }

    pub(crate) fn apps(self) -> impl Iterator<Item = &'a AppSummary> {
        self.namespaces().flat_map(|it| it.1)
    }

    pub(crate) fn pods(self) -> impl Iterator<Item = (&'a ObjectKey, &'a Pod)> {
        self.facts.pods().filter(move |it| self.shows(it.0))
    }

    pub(crate) fn workloads(self) -> impl Iterator<Item = (&'a ObjectKey, &'a Workload)> {
        self.facts.workloads().filter(move |it| self.shows(it.0))
    }

    pub(crate) fn resources(self) -> impl Iterator<Item = (&'a ObjectKey, &'a Resource)> {
        self.facts.resources().filter(move |it| self.shows(it.0))
    }

    /// Resources with a critical finding by namespace, whoever looks: for the state of apps, which does not name them.
    pub(crate) fn faulty_resources(self) -> BTreeMap<&'a str, Vec<&'a Resource>> {
        let findings = self.report.findings.iter();
        let critical = findings.take_while(|it| it.severity == Severity::Critical);
        let critical: BTreeSet<_> = critical.map(|it| &it.object).collect();
        let mut faulty = BTreeMap::<_, Vec<_>>::new();
        for (key, resource) in self.facts.resources().filter(|it| critical.contains(it.0)) {
            faulty.entry(&*key.namespace).or_default().push(resource);
        }
        faulty
    }

    pub(crate) fn shared_instances(
        self,
    ) -> impl Iterator<Item = (&'a ObjectKey, &'a serde_json::Value)> {
        let all = self.facts.shared_instances();
        all.filter(move |it| self.shows(it.0))
    }

    pub(crate) fn services(self) -> impl Iterator<Item = Service<'a>> {
        self.facts.services().filter(move |it| self.shows(it.key))
    }

    pub(crate) fn pods_of(self, service: Service<'a>) -> Vec<(&'a ObjectKey, &'a Pod)> {
        self.facts.pods_of(service).collect()
    }

    /// Requests for the metrics of all pods of these services.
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
        self.facts.roots().filter(move |it| self.shows(it.0))
    }

    pub(crate) fn findings(self) -> impl Iterator<Item = &'a Finding> {
        let all = self.report.findings.iter();
        all.filter(move |it| self.shows_finding(it))
    }

    pub(crate) fn ignored(self) -> impl Iterator<Item = &'a Ignored> {
        let all = self.report.ignored.iter();
        all.filter(move |it| self.shows_finding(&it.finding))
    }

    /// Where the console says more of an object.
    pub(crate) fn link(self, key: &ObjectKey) -> Option<String> {
        let (namespace, name) = (&key.namespace, &key.name);
        if let Some(kind) = Kind::ALL.into_iter().find(|it| it.name() == &*key.kind) {
            let plural = kind.resource_type().plural;
            return Some(format!("resources/{plural}/{namespace}/{name}"));
        }
        let of_app = || Some(app::path(namespace, self.facts.app_id(key)?));
        let is_service = || {
            let mut services = self.services();
            services.any(|it| it.key == key || self.facts.pods_of(it).any(|pod| pod.0 == key))
        };
        let of_service = || is_service().then(|| "control-plane".to_owned());
        of_app().or_else(of_service)
    }

    /// What could not be read. That is for everybody to know.
    pub(crate) fn gaps(self) -> &'a [UnreadSource] {
        &self.report.not_read
    }

    /// An error of the API server, which may name whatever is in the cluster.
    pub(crate) fn cause(self, text: &str) -> &str {
        if self.is_cluster_wide() {
            text
        } else {
            "the console could not read it"
        }
    }

    /// The settings of a workload's pods by annotation, each with where it comes from.
    pub(crate) fn settings(self, workload: &ObjectKey) -> Vec<(String, String, &'static str)> {
        let settings = self.facts.settings(workload).into_iter();
        let settings = settings.map(|(name, (value, source))| (name, value, source.as_str()));
        settings.collect()
    }

    /// Versions of Kubernetes, which everybody may know, and of the control plane.
    pub(crate) fn versions(self) -> [Option<&'a str>; 2] {
        let overview = &self.report.overview;
        let control_plane = self.services().next();
        let control_plane = control_plane.and(overview.control_plane.as_deref());
        [overview.kubernetes.as_deref(), control_plane]
    }
}
