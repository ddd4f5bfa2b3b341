//! The view of one app in the registry.

use k8s_openapi::jiff::Timestamp;
use trilby_crds::api_key::ApiKey;
use trilby_crds::shared_instance::SharedInstance;
use trilby_model::NamespacedName;
use trilby_model::shared::{Mode, ModeError, key::MAX_KEYS};

use crate::registry::Registry;
use crate::registry::binding::Binding;

/// Snapshot of the workloads, API keys and `SharedInstance`s of one app.
pub(crate) struct App<'a> {
    pub(crate) registry: &'a Registry,
    /// The app's namespace and app ID. The ID is empty for workloads that have none.
    pub(crate) name: &'a NamespacedName,
    pub(crate) now: Timestamp,
    /// Workloads that request a shared instance, oldest first, each with its mode.
    pub(crate) shared: Vec<(&'a Binding, Mode)>,
    pub(crate) sidecars: Vec<&'a Binding>,
    pub(crate) unknown_mode: Vec<(&'a Binding, ModeError)>,
    /// The app's `SharedInstance`s, oldest first.
    pub(crate) instances: Vec<&'a SharedInstance>,
    /// The app's API keys, oldest first.
    pub(crate) keys: Vec<&'a ApiKey>,
}

// === impl App ===

impl<'a> App<'a> {
    pub(crate) fn new(registry: &'a Registry, name: &'a NamespacedName, now: Timestamp) -> Self {
        let mut app = Self {
            registry,
            name,
            now,
            shared: Vec::new(),
            sidecars: Vec::new(),
            unknown_mode: Vec::new(),
            instances: registry.instances(name),
            keys: registry.keys(name),
        };
        for workload in registry.workloads(name) {
            match registry.modes.of(&name.namespace, workload.mode.as_deref()) {
                Ok(Mode::Sidecar) => app.sidecars.push(workload),
                Ok(mode) => app.shared.push((workload, mode)),
                Err(error) => app.unknown_mode.push((workload, error)),
            }
        }
        app
    }

    /// Returns the app ID.
    pub(crate) fn id(&self) -> &str {
        &self.name.name
    }

    /// Returns the workloads that request a shared instance, oldest first.
    pub(crate) fn shared_workloads(&self) -> impl Iterator<Item = &Binding> {
        self.shared.iter().map(|(workload, _)| *workload)
    }

    /// Returns the keys that are not withheld, oldest first.
    pub(crate) fn admitted_keys(&self) -> impl Iterator<Item = &ApiKey> {
        let count = if self.sidecars.is_empty() {
            MAX_KEYS
        } else {
            0
        };
        self.keys.iter().copied().take(count)
    }

    /// Returns the keys that need a shared instance, oldest first.
    pub(crate) fn keys_in_use(&self) -> impl Iterator<Item = &ApiKey> {
        self.admitted_keys().filter(|key| !key.is_expired(self.now))
    }

    /// Returns the time at which the shared instance became idle, or `None` if it is in use.
    ///
    /// A terminating pod receives no more requests but may still send some. Such a pod therefore
    /// counts as using the instance, unless the app has switched to sidecars.
    pub(crate) fn idle_since(&self, instance: &SharedInstance) -> Option<Timestamp> {
        let pods = self.registry.pods(self.name);
        let mut active_pods = pods
            .iter()
            .filter(|pod| !pod.is_terminating || !self.has_switched_to_sidecars());
        let idle = !self.is_requested() && active_pods.next().is_none();
        let status = instance.status.as_ref();
        let began = status.and_then(|status| status.idle_since.as_ref());
        idle.then(|| began.map_or(self.now, |time| time.0))
    }

    /// Returns true if a workload or an API key needs a shared instance.
    pub(crate) fn is_requested(&self) -> bool {
        !self.shared.is_empty() || self.keys_in_use().next().is_some()
    }

    /// Returns true if some of the app's workloads use sidecars and no workload requests a shared
    /// instance.
    pub(crate) fn has_switched_to_sidecars(&self) -> bool {
        self.shared.is_empty() && !self.sidecars.is_empty()
    }
}
