//! The default annotations that determine whether a workload uses a shared instance.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;
use trilby_model::shared::{MODE, Mode};
use trilby_sidecar::{
    Defaults,
    shared::{Choice, ComponentProfile, PodProfile, choose},
};

/// The defaults of the cluster and of its namespaces. In the default value, shared instances are
/// disabled.
#[derive(Clone, Debug, Default)]
pub struct Modes {
    /// The injector's defaults, or `None` if shared instances are disabled.
    cluster: Option<Defaults>,
    /// Namespaces without defaults are not stored.
    namespaces: BTreeMap<String, Defaults>,
}

/// Returns the name and the defaults of a namespace, or `None` if the object has no name.
pub fn namespace_defaults(namespace: &Value) -> Option<(String, Defaults)> {
    let metadata = &namespace["metadata"];
    let annotations = BTreeMap::deserialize(&metadata["annotations"]).unwrap_or_default();
    let name = metadata["name"].as_str()?.to_owned();
    Some((name, Defaults::of_namespace(annotations).0))
}

// === impl Modes ===

impl Modes {
    /// Creates the defaults of a cluster without namespaces. `mode` is `None` if shared instances are
    /// disabled. Otherwise, it applies unless the injector's `defaults` have a mode.
    pub fn new(mode: Option<Mode>, defaults: Defaults) -> Self {
        let cluster = mode.map(|mode| {
            let mode = [(MODE.to_owned(), mode.to_string())];
            Defaults::of_cluster(mode.into_iter().chain(defaults.into_annotations())).0
        });
        Self {
            cluster,
            namespaces: BTreeMap::new(),
        }
    }

    /// Returns true if shared instances are enabled.
    pub const fn is_enabled(&self) -> bool {
        self.cluster.is_some()
    }

    /// Replaces the defaults of all namespaces.
    pub fn reset(&mut self, mut namespaces: Vec<(String, Defaults)>) {
        namespaces.retain(|(_, defaults)| !defaults.is_empty());
        self.namespaces = namespaces.into_iter().collect();
    }

    /// Sets the defaults of one namespace. Returns true if they changed.
    pub fn set(&mut self, namespace: &str, defaults: Defaults) -> bool {
        if defaults.is_empty() {
            return self.namespaces.remove(namespace).is_some();
        }
        let before = self
            .namespaces
            .insert(namespace.to_owned(), defaults.clone());
        before != Some(defaults)
    }

    /// Returns the injector's choice for a pod, or `None` if shared instances are disabled.
    /// `components` are those of the pod's namespace.
    pub(crate) fn choose<'a>(
        &self,
        namespace: &str,
        pod: &PodProfile,
        components: impl IntoIterator<Item = &'a ComponentProfile>,
    ) -> Option<Choice> {
        let none = Defaults::default();
        let defaults = self.namespaces.get(namespace).unwrap_or(&none);
        Some(choose(pod, defaults, self.cluster.as_ref()?, components))
    }
}
