//! The facts that determine whether a workload can use a shared instance.

use std::collections::{BTreeMap, BTreeSet};

use trilby_operator_core::resource::Resource;
use trilby_sidecar::shared::{self, Choice, ComponentProfile, Obstacle};
use trilby_sidecar::{Defaults, SettingOrigin};

use super::{workload::Settings, workload_pods::Pods};
use crate::{Facts, ObjectKey, WorkloadFacts};

/// A workload that uses Dapr, with the settings and Components of its namespace.
pub(crate) struct Candidate<'a> {
    pub(crate) key: &'a ObjectKey,
    pub(crate) pods: &'a Pods,
    workload: &'a WorkloadFacts,
    namespace: &'a Namespace,
}

struct Namespace {
    settings: Settings,
    own_defaults: Defaults,
    cluster_defaults: Defaults,
    components: Vec<ComponentProfile>,
}

// === impl Candidate ===

impl Candidate<'_> {
    /// Returns the injector's choice between a sidecar and a shared instance.
    pub(crate) fn choice(&self) -> Choice {
        let namespace = self.namespace;
        let own = &namespace.own_defaults;
        let cluster = &namespace.cluster_defaults;
        shared::choose(&self.pods.profile, own, cluster, &namespace.components)
    }

    pub(crate) fn obstacles(&self) -> Vec<Obstacle> {
        let namespace = self.namespace;
        let own = &namespace.own_defaults;
        let cluster = &namespace.cluster_defaults;
        shared::obstacles(&self.pods.profile, own, cluster, &namespace.components)
    }

    /// Returns an annotation of the pod template, or else its default.
    pub(crate) fn setting(&self, name: &str) -> Option<&str> {
        self.workload.setting(name, &self.namespace.settings)
    }
}

// === impl Facts ===

impl Facts {
    /// Visits each workload that uses Dapr. The Components of a namespace are parsed only once.
    pub(crate) fn for_each_candidate(&self, mut visit: impl FnMut(Candidate<'_>)) {
        let mut namespaces = BTreeMap::new();
        for (key, workload) in self.with_sidecar() {
            let Some(pods) = workload.pods.as_deref() else {
                continue;
            };
            let namespace = namespaces.entry(&key.namespace);
            visit(Candidate {
                key,
                pods,
                workload,
                namespace: namespace.or_insert_with_key(|name| self.namespace(name)),
            });
        }
    }

    /// Returns the workloads that can get sidecars, although their mode is a shared mode.
    pub(crate) fn fallbacks(&self) -> BTreeSet<ObjectKey> {
        let mut keys = BTreeSet::new();
        self.for_each_candidate(|workload| {
            if matches!(workload.choice(), Choice::Fallback(_) | Choice::Refused(_)) {
                keys.insert(workload.key.clone());
            }
        });
        keys
    }

    fn namespace(&self, name: &str) -> Namespace {
        let settings = self.defaults(name);
        let from = |place| {
            let all = settings.iter();
            let set_there = all.filter(move |(_, (_, origin))| *origin == place);
            set_there.map(|(key, (value, _))| (key.clone(), value.clone()))
        };
        let components = self.components_in(name).map(Resource::to_value);
        Namespace {
            own_defaults: Defaults::of_namespace(from(SettingOrigin::Namespace)).0,
            cluster_defaults: Defaults::of_cluster(from(SettingOrigin::Cluster)).0,
            components: components
                .filter_map(|object| ComponentProfile::read(&object))
                .collect(),
            settings,
        }
    }
}
