//! An app, and the path of its page.

use std::collections::BTreeSet;

use jiff::Timestamp;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use trilby_check_core::{Finding, Instance, ObjectKey, PodFacts, Sharing};
use trilby_model::{Kind, Release, shared::Mode};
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
    /// The pods that run the app, with or without a sidecar.
    pub(crate) pods: Vec<Pod<'a>>,
    /// The number of pods that the workloads should have. 0 if the pods could not be listed.
    pub(crate) desired_pods: u32,
    /// The error with which the API server rejects the pods of a workload.
    pub(crate) rejection: Option<&'a str>,
    /// The app's shared instance.
    pub(crate) instance: Option<Instance<'a>>,
    /// The pods of the app's shared instance.
    pub(crate) replicas: Vec<Pod<'a>>,
    /// The app's findings, most severe first.
    pub(crate) findings: Vec<&'a Finding>,
    /// True if a resource that the app uses has a critical finding.
    pub(crate) has_faulty_resource: bool,
}

/// Identifies an app by namespace and app ID.
pub(crate) type Name<'a> = (&'a str, &'a str);

/// A pod and its key.
pub(crate) type Pod<'a> = (&'a ObjectKey, &'a PodFacts);

/// Returns the number of ready pods.
pub(crate) fn ready(pods: &[Pod<'_>]) -> usize {
    pods.iter().filter(|(_, pod)| pod.is_ready()).count()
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

impl<'a> App<'a> {
    /// Returns the kinds and names of the app's workloads as a comma-separated list.
    pub(crate) fn workload_names(&self) -> String {
        let names = self.workloads.iter();
        let names = names.map(|key| format!("{} {}", key.kind, key.name));
        names.collect::<Vec<_>>().join(", ")
    }

    /// Returns the pods whose readiness is the app's. An app that runs outside the cluster or on
    /// demand is represented by its shared instance.
    pub(crate) fn serving_pods(&self) -> &[Pod<'a>] {
        if self.workloads.is_empty() {
            &self.replicas
        } else {
            &self.pods
        }
    }

    /// Returns the pods that run daprd: those with a sidecar, then those of the shared instance.
    pub(crate) fn daprd_pods(&self) -> impl Iterator<Item = Pod<'a>> {
        let all = self.pods.iter().chain(&self.replicas).copied();
        all.filter(|(_, pod)| pod.sidecar().is_some())
    }

    /// Returns the number of pods that use the shared instance.
    pub(crate) fn bound_pods(&self) -> usize {
        let pods = self.pods.iter();
        pods.filter(|(_, pod)| pod.sharing == Some(Sharing::Bound))
            .count()
    }

    /// Returns the modes that the running pods use, as a comma-separated list. The settings can
    /// request another mode, which only new pods get.
    pub(crate) fn modes(&self) -> String {
        let has_sidecar = self.pods.iter().any(|(_, pod)| pod.sidecar().is_some());
        let sidecar = has_sidecar.then_some(Mode::Sidecar.as_str());
        let shared = match self.instance {
            Some(instance) if self.bound_pods() > 0 || self.pods.is_empty() => {
                Some(instance.mode().as_str())
            }
            None if self.bound_pods() > 0 => Some("shared"),
            _ => None,
        };
        let modes: Vec<_> = sidecar.into_iter().chain(shared).collect();
        modes.join(", ")
    }

    /// Returns the workloads whose pods have sidecars, although new pods use the shared instance.
    pub(crate) fn workloads_to_restart(&self) -> BTreeSet<&'a ObjectKey> {
        let requested: BTreeSet<_> = self
            .instance
            .into_iter()
            .flat_map(Instance::workloads)
            .filter_map(|workload| workload.split_once('/'))
            .collect();
        let with_sidecar = self.pods.iter().filter(|(_, pod)| pod.sidecar().is_some());
        let owners = with_sidecar.map(|&(_, pod)| &pod.owner);
        owners
            .filter(|owner| requested.contains(&(&*owner.kind, &*owner.name)))
            .collect()
    }

    /// Returns the Dapr versions of the app's sidecars and of its shared instance.
    pub(crate) fn releases(&self) -> BTreeSet<Release> {
        let sidecars = self.daprd_pods().filter_map(|(_, pod)| pod.sidecar());
        sidecars
            .filter_map(|sidecar| Release::of(&sidecar.image))
            .collect()
    }

    /// Returns the earliest time at which one of the app's sidecars will trust only expired root
    /// certificates.
    pub(crate) fn roots_expire(&self) -> Option<Timestamp> {
        let roots = self.daprd_pods().filter_map(|(_, pod)| pod.roots.as_ref());
        roots.filter_map(KnownRoots::not_after).min()
    }
}
