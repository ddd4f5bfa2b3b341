//! The view of one app in the registry.

use k8s_openapi::jiff::Timestamp;
use trilby_crds::api_key::ApiKey;
use trilby_crds::shared_instance::SharedInstance;
use trilby_model::NamespacedName;
use trilby_model::shared::{Mode, ModeError, Names, key::MAX_KEYS};
use trilby_sidecar::shared::{Choice, Unfit, choose};

use crate::registry::Registry;
use crate::registry::binding::Binding;
use crate::watched::WatchedKind;

/// Snapshot of the workloads, API keys and `SharedInstance`s of one app.
pub(crate) struct App<'a> {
    pub(crate) registry: &'a Registry,
    /// The app's namespace and app ID. The ID is empty for workloads that have none.
    pub(crate) name: &'a NamespacedName,
    pub(crate) now: Timestamp,
    /// Workloads that request a shared instance, oldest first, each with its mode.
    pub(crate) shared: Vec<(&'a Binding, Mode)>,
    /// Workloads whose pods get sidecars. Includes the `fallbacks`, unless a workload is `shared`.
    pub(crate) sidecars: Vec<&'a Binding>,
    /// Workloads that get sidecars, because they cannot use their default mode.
    pub(crate) fallbacks: Vec<(&'a Binding, Unfit)>,
    /// Workloads whose new pods are rejected, because they cannot use the mode that they name.
    pub(crate) refused: Vec<(&'a Binding, Unfit)>,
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
            fallbacks: Vec::new(),
            refused: Vec::new(),
            unknown_mode: Vec::new(),
            instances: registry.instances(name),
            keys: registry.keys(name),
        };
        let defaults = registry.defaults(&name.namespace);
        let choose = |workload: &Binding| {
            let components = registry.components(&name.namespace);
            let profiles = components.filter_map(|component| component.profile.as_ref());
            choose(
                &workload.profile,
                &defaults,
                &registry.settings.defaults,
                profiles,
            )
        };
        for workload in registry.workloads(name) {
            match choose(workload) {
                Choice::Sidecar => app.sidecars.push(workload),
                Choice::Shared(mode) => app.shared.push((workload, mode)),
                Choice::Fallback(unfit) => app.fallbacks.push((workload, unfit)),
                Choice::Refused(unfit) => app.refused.push((workload, unfit)),
                Choice::Unknown(error) => app.unknown_mode.push((workload, error)),
            }
        }
        for owner in registry.owners(name, WatchedKind::FallbackPods) {
            if let Choice::Fallback(unfit) = choose(owner) {
                app.fallbacks.push((owner, unfit));
            }
        }
        // A pod that joins the instance of a workload, such as a debug pod, must not reconfigure it.
        if app.shared.is_empty() {
            let bound = |owner: &'a Binding| match choose(owner) {
                Choice::Shared(mode) => Some((owner, mode)),
                // The pods are bound already, so they need the instance despite any obstacle.
                Choice::Fallback(unfit) | Choice::Refused(unfit) => Some((owner, unfit.mode)),
                Choice::Sidecar | Choice::Unknown(_) => None,
            };
            app.shared.extend(
                registry
                    .owners(name, WatchedKind::Pods)
                    .into_iter()
                    .filter_map(bound),
            );
        }
        // A fallback is no conflict, because the user has not asked for two modes.
        if app.shared.is_empty() {
            app.sidecars
                .extend(app.fallbacks.iter().map(|(workload, _)| *workload));
        }
        // The injector has given sidecars to pods that it could not reject, so the app has moved.
        if app.shared.is_empty() && app.has_ready_sidecar() {
            let refused = app.refused.iter().map(|(workload, _)| *workload);
            let unknown = app.unknown_mode.iter().map(|(workload, _)| *workload);
            app.sidecars.extend(refused.chain(unknown));
        }
        app
    }

    fn has_ready_sidecar(&self) -> bool {
        let service = Names::of(self.id()).map(|names| names.sidecar_service());
        let pods = service
            .ok()
            .and_then(|service| self.registry.endpoints(self.name, &service));
        pods.is_some_and(|pods| pods.ready > 0)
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

    /// Returns true if the app has no workload and no API key, and all its pods are terminating.
    pub(crate) fn is_deleted(&self) -> bool {
        let pods = self.registry.pods(self.name);
        self.registry.workloads(self.name).is_empty()
            && self.sidecars.is_empty()
            && self.keys.is_empty()
            && pods.iter().all(|pod| pod.is_terminating)
    }

    /// Returns true if some of the app's workloads use sidecars and no workload requests a shared
    /// instance.
    pub(crate) fn has_switched_to_sidecars(&self) -> bool {
        self.shared.is_empty() && !self.sidecars.is_empty()
    }
}
