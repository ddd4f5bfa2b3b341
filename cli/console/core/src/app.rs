//! Apps, as pods, workloads and findings tell of them.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use jiff::Timestamp;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use trilby_check_core::{Finding, ObjectKey, Pod};
use trilby_diagnostics::Severity;
use trilby_model::{Kind, Release};
use trilby_operator_core::resource::Resource;
use trilby_sentry_core::rotation::KnownRoots;

use crate::View;
use crate::content::Tone;

/// What needs no escape in a path (RFC 3986).
const PLAIN: AsciiSet = NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

/// All that has one app ID in a namespace.
#[derive(Debug, Default)]
pub(crate) struct App<'a> {
    pub(crate) workloads: BTreeSet<&'a ObjectKey>,
    /// The names of their Configurations.
    pub(crate) configurations: Vec<&'a str>,
    pub(crate) pods: Vec<(&'a ObjectKey, &'a Pod)>,
    /// The worst first.
    pub(crate) findings: Vec<&'a Finding>,
    /// Whether something critical was found about a resource that it uses.
    has_faulty_resource: bool,
}

/// Namespace and app ID.
pub(crate) type Name<'a> = (&'a str, &'a str);

/// All apps that may be seen.
pub(crate) fn all(view: View<'_>) -> BTreeMap<Name<'_>, App<'_>> {
    gather(view, |_| true)
}

/// One of them.
pub(crate) fn find<'a>(view: View<'a>, namespace: &str, id: &str) -> Option<App<'a>> {
    let name = (namespace, id);
    gather(view, |it| it == name).remove(&name)
}

fn gather(view: View<'_>, wanted: impl Fn(Name<'_>) -> bool) -> BTreeMap<Name<'_>, App<'_>> {
    let mut apps = BTreeMap::<_, App<'_>>::new();
    let mut names = HashMap::new();
    for (key, workload) in view.workloads() {
        let name = workload.app_id().map(|id| (&*key.namespace, id));
        if let Some(name) = name.filter(|it| wanted(*it)) {
            let app = apps.entry(name).or_default();
            app.workloads.insert(key);
            app.configurations.extend(workload.configuration());
            names.insert(key, name);
        }
    }
    for (key, pod) in view.pods() {
        let name = pod.app_id.as_deref().map(|id| (&*key.namespace, id));
        if let Some(name) = name.filter(|it| wanted(*it)) {
            let app = apps.entry(name).or_default();
            app.pods.push((key, pod));
            app.workloads.insert(&pod.owner);
            names.extend([(key, name), (&pod.owner, name)]);
        }
    }
    for (key, instance) in view.shared_instances() {
        let id = instance["spec"]["appId"].as_str().unwrap_or(&key.name);
        names.insert(key, (&key.namespace, id));
    }
    for finding in view.findings() {
        let name = names.get(&finding.object);
        if let Some(app) = name.and_then(|it| apps.get_mut(it)) {
            app.findings.push(finding);
        }
    }
    let faulty = view.faulty_resources();
    for ((namespace, id), app) in &mut apps {
        let mut near = faulty.get(namespace).into_iter().flatten();
        app.has_faulty_resource = near.any(|it| uses(id, &app.configurations, it));
    }
    apps
}

/// Whether the sidecars of an app with these Configurations may read a resource of its namespace.
pub(crate) fn uses(id: &str, configurations: &[impl AsRef<str>], resource: &Resource) -> bool {
    match resource.kind() {
        Kind::Configuration => configurations
            .iter()
            .any(|it| it.as_ref() == resource.name()),
        _ => resource.is_visible_to(id),
    }
}

/// Where the page of an app is.
pub(crate) fn path(namespace: &str, id: &str) -> String {
    format!("apps/{}/{}", segment(namespace), segment(id))
}

/// An app ID may be anything.
fn segment(text: &str) -> impl std::fmt::Display {
    utf8_percent_encode(text, &PLAIN)
}

// === impl App ===

impl App<'_> {
    /// How it is, in words.
    pub(crate) fn state(&self) -> (&'static str, Tone) {
        match self.findings.first().map(|it| it.severity) {
            Some(Severity::Critical) => ("Critical", Tone::Critical),
            _ if self.pods.is_empty() => ("No pods", Tone::Muted),
            _ if self.ready() < self.pods.len() => ("Not ready", Tone::Warning),
            Some(Severity::Warning) => ("Warning", Tone::Warning),
            _ if self.has_faulty_resource => ("Warning", Tone::Warning),
            _ => ("OK", Tone::Good),
        }
    }

    /// Its workloads, for people.
    pub(crate) fn workload_names(&self) -> String {
        let names = self.workloads.iter();
        let names = names.map(|it| format!("{} {}", it.kind, it.name));
        names.collect::<Vec<_>>().join(", ")
    }

    /// How many of its pods are.
    pub(crate) fn ready(&self) -> usize {
        self.pods.iter().filter(|(_, pod)| pod.is_ready()).count()
    }

    /// The versions of its sidecars.
    pub(crate) fn releases(&self) -> BTreeSet<Release> {
        let sidecars = self.pods.iter().filter_map(|(_, pod)| pod.sidecar());
        sidecars.filter_map(|it| Release::of(&it.image)).collect()
    }

    /// When the first of its sidecars trusts nobody any more.
    pub(crate) fn roots_expire(&self) -> Option<Timestamp> {
        let roots = self.pods.iter().filter_map(|(_, pod)| pod.roots.as_ref());
        roots.filter_map(KnownRoots::end).min()
    }
}
