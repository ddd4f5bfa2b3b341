//! An app, and the path of its page.

use std::collections::BTreeSet;

use jiff::Timestamp;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use trilby_check_core::{Finding, ObjectKey, PodFacts};
use trilby_model::{Kind, Release};
use trilby_operator_core::resource::Resource;
use trilby_sentry_core::ca::KnownRoots;

/// Characters to percent-encode in a path segment: all except the unreserved ones of RFC 3986.
const ESCAPED: AsciiSet = NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

/// The workloads, pods and findings that share one app ID in one namespace.
#[derive(Debug, Default)]
pub(crate) struct App<'a> {
    pub(crate) workloads: BTreeSet<&'a ObjectKey>,
    /// Names of the Configuration resources that the workloads refer to.
    pub(crate) configurations: Vec<&'a str>,
    pub(crate) pods: Vec<(&'a ObjectKey, &'a PodFacts)>,
    /// The app's findings, most severe first.
    pub(crate) findings: Vec<&'a Finding>,
    /// True if a resource that the app uses has a critical finding.
    pub(crate) has_faulty_resource: bool,
}

/// Identifies an app by namespace and app ID.
pub(crate) type Name<'a> = (&'a str, &'a str);

/// Returns the app that a shared instance serves.
pub(crate) fn of_instance<'a>(key: &'a ObjectKey, instance: &'a serde_json::Value) -> Name<'a> {
    let id = instance["spec"]["appId"].as_str();
    (&key.namespace, id.unwrap_or(&key.name))
}

/// Returns true if the sidecars of app `id` can load `resource`. The resource must be in the app's
/// namespace. `configurations` names the Configurations that the app refers to.
pub(crate) fn uses(id: &str, configurations: &[impl AsRef<str>], resource: &Resource) -> bool {
    match resource.kind() {
        Kind::Configuration => configurations
            .iter()
            .any(|name| name.as_ref() == resource.name()),
        _ => resource.is_visible_to(id),
    }
}

/// Returns the path of an app's page, relative to the root of the console.
pub(crate) fn path(namespace: &str, id: &str) -> String {
    format!("apps/{}/{}", segment(namespace), segment(id))
}

/// Percent-encodes a path segment. An app ID can contain any character.
pub(crate) fn segment(text: &str) -> impl std::fmt::Display {
    utf8_percent_encode(text, &ESCAPED)
}

// === impl App ===

impl App<'_> {
    /// Returns the kinds and names of the app's workloads as a comma-separated list.
    pub(crate) fn workload_names(&self) -> String {
        let names = self.workloads.iter();
        let names = names.map(|key| format!("{} {}", key.kind, key.name));
        names.collect::<Vec<_>>().join(", ")
    }

    /// Returns the number of ready pods.
    pub(crate) fn ready(&self) -> usize {
        self.pods.iter().filter(|(_, pod)| pod.is_ready()).count()
    }

    /// Returns the Dapr versions of the app's sidecars.
    pub(crate) fn releases(&self) -> BTreeSet<Release> {
        let sidecars = self.pods.iter().filter_map(|(_, pod)| pod.sidecar());
        sidecars
            .filter_map(|sidecar| Release::of(&sidecar.image))
            .collect()
    }

    /// Returns the earliest time at which one of the app's sidecars will trust only expired root
    /// certificates.
    pub(crate) fn roots_expire(&self) -> Option<Timestamp> {
        let roots = self.pods.iter().filter_map(|(_, pod)| pod.roots.as_ref());
        roots.filter_map(KnownRoots::not_after).min()
    }
}
