//! Canary rollout: decides which sidecars of an app may load a changed resource.
//!
//! A sidecar exits if it cannot load a Component or cannot start with a Configuration. To limit the
//! damage, one sidecar of each app loads a change first. This sidecar is the canary. If the canary
//! stays ready, the other sidecars load the change too. Otherwise they keep the previous version. A
//! broken resource thus takes down one replica instead of the whole app. Canary rollouts are
//! opt-in, because they delay every change.
//!
//! The outcome is derived from pod status, so all operator replicas see the same result, including
//! a replica that has just started.

use std::collections::HashMap;
use std::net::IpAddr;

use jiff::{SignedDuration, Timestamp};

use crate::resource::Resource;
use crate::sidecar_status::SidecarStatus;

/// Maximum time that a sidecar takes to exit if it cannot load a Component. A Component may take 5
/// s to initialize unless it sets `initTimeout`. The sidecar may take another 5 s to shut down
/// (Dapr: `pkg/runtime/processor/components`).
pub const LOAD_TIME: SignedDuration = SignedDuration::from_secs(12);

/// A sidecar that was unready for this long before a change has an unrelated problem.
const START_TIME: SignedDuration = SignedDuration::from_mins(1);

/// Maximum time from a failing sidecar's becoming unready until its exit appears in the pod's status.
const EXIT_TIME: SignedDuration = SignedDuration::from_secs(30);

/// How long a pod list is cached. All sidecars of a namespace need the list at about the same time.
const CACHE_TIME: SignedDuration = SignedDuration::from_secs(5);

/// How long a pod list is cached if the resource changed after the list was read. Clock skew can
/// affect the comparison of these two times.
const OUTDATED_CACHE_TIME: SignedDuration = SignedDuration::from_secs(1);

/// Time until all sidecars of an app have loaded a newly available Component. The canary loads the
/// Component first, and the other sidecars follow.
pub const ROLLOUT_TIME: SignedDuration = LOAD_TIME.saturating_mul(2);

/// Canary state of the apps in one namespace, by app ID, based on the most recent pod list.
#[derive(Debug, Default)]
pub struct Namespace {
    apps: HashMap<Box<str>, App>,
    read: Timestamp,
    /// Time of the last attempt to list the pods, successful or not.
    tried: Timestamp,
    /// True if the last completed attempt to list the pods has failed.
    is_stale: bool,
}

#[derive(Debug, Default)]
struct App {
    sidecars: Vec<SidecarStatus>,
    /// The Components that the app has loaded. Maps each Component name to the fingerprint of the
    /// loaded version.
    loaded: HashMap<Box<str>, u64>,
    /// The last time that each Component was withheld because of a sidecar failure, by Component
    /// name. Contains only Components that are not loaded yet. A withheld Component does not even
    /// reach the canary, so its canary period restarts at the stored time.
    held_back: HashMap<Box<str>, Timestamp>,
}

// === impl Namespace ===

impl Namespace {
    /// Replaces the status of all sidecars in the namespace.
    pub fn update(&mut self, sidecars: Vec<SidecarStatus>, now: Timestamp) {
        self.read = now;
        self.is_stale = false;
        self.apps.values_mut().for_each(|app| app.sidecars.clear());
        for sidecar in sidecars {
            let app = self.apps.entry(sidecar.app_id.clone()).or_default();
            app.sidecars.push(sidecar);
        }
        self.apps.retain(|_, app| !app.sidecars.is_empty());
    }

    /// Records that listing the pods has failed. The known sidecars are kept.
    pub fn set_stale(&mut self) {
        self.is_stale = true;
    }

    /// Returns true if the app is known to have loaded a Component with this content. The Component
    /// may have been deleted and created again since then.
    pub fn has_loaded(&self, app_id: &str, component: &Resource) -> bool {
        let app = self.apps.get(app_id);
        let loaded = app.and_then(|app| app.loaded.get(component.name()));
        !component.kind().restarts_sidecars() && loaded == Some(&component.fingerprint())
    }

    /// Returns true if the cached pod list is too old to decide whether sidecars may load
    /// `resource`. In that case, also records `now` as the time of the last attempt to list the
    /// pods.
    pub fn is_outdated(&mut self, resource: &Resource, now: Timestamp) -> bool {
        let is_older = Some(self.read) < resource.available_since();
        let cache_time = if is_older {
            OUTDATED_CACHE_TIME
        } else {
            CACHE_TIME
        };
        // Use the absolute value because the clock can jump backward.
        let is_outdated = now.duration_since(self.tried).abs() >= cache_time;
        if is_outdated {
            self.tried = now;
        }
        is_outdated
    }

    /// Returns true if the sidecar at `address` may load a resource now. A sidecar that is still
    /// starting may load every resource, but one that has only failed its probes may not.
    pub fn may_load(&mut self, app_id: &str, address: IpAddr, resource: &Resource) -> bool {
        let (Some(app), Some(written)) = (self.apps.get_mut(app_id), resource.written()) else {
            return true;
        };
        if app.running().next().is_none() {
            return true;
        }
        // A dual-stack socket reports IPv4 peers as IPv4-mapped IPv6 addresses.
        let address = address.to_canonical();
        // This decision comes first, because it records loaded Components. Otherwise, sidecars
        // behind NAT would cause pod lists forever.
        app.may_load(address, resource, written, self.read)
            || !app
                .running()
                .any(|sidecar| sidecar.address == Some(address))
    }

    /// Returns true if a running sidecar [may load](Self::may_load) a resource now. The sidecar keeps
    /// its version while the pods cannot be listed, because a failed canary would go unnoticed.
    pub fn may_reload(&mut self, app_id: &str, address: IpAddr, resource: &Resource) -> bool {
        !self.is_stale && self.may_load(app_id, address, resource)
    }

    /// Returns the note for a warning Event if a failed sidecar holds back `resource`.
    pub fn hold(&self, app_id: &str, resource: &Resource) -> Option<String> {
        let pod = &self.apps.get(app_id)?.failed(resource.written()?)?.pod;
        Some(format!(
            "the sidecar of pod {pod} exited after this resource changed, so the other sidecars of \
             app {app_id} keep the previous version; run kubectl logs {pod} --container daprd \
             --previous, then correct the resource or delete the pod"
        ))
    }
}

// === impl App ===

impl App {
    fn ready(&self) -> impl Iterator<Item = &SidecarStatus> {
        self.sidecars
            .iter()
            .filter(|sidecar| sidecar.unready.is_none())
    }

    /// Returns the sidecars that have completed their startup. On a busy node, such a sidecar can be
    /// unready for a moment.
    fn running(&self) -> impl Iterator<Item = &SidecarStatus> {
        let was_ready = |sidecar: &&SidecarStatus| match (sidecar.unready, sidecar.started) {
            (None, _) => true,
            (Some(unready), started) => started.is_some_and(|started| started < unready),
        };
        self.sidecars.iter().filter(was_ready)
    }

    /// Returns true if a sidecar started after `written` and is now ready. Such a sidecar proves
    /// that the written resource works.
    fn has_started_with(&self, written: Timestamp) -> bool {
        self.ready().any(|sidecar| sidecar.started > Some(written))
    }

    /// Returns a sidecar that probably failed because of a change at the time `written`.
    ///
    /// Returns `None` if any sidecar has started successfully since the change. A sidecar that is
    /// unready without having exited is ignored, because it may be waiting for its app.
    fn failed(&self, written: Timestamp) -> Option<&SidecarStatus> {
        if self.has_started_with(written) {
            return None;
        }
        let is_recent = |since| written.duration_since(since) < START_TIME;
        self.sidecars.iter().find(|sidecar| {
            sidecar.exit_since(written).is_some() && sidecar.unready.is_some_and(is_recent)
        })
    }

    /// Returns true if the canary of a change at the time `written` has just become unready. A
    /// sidecar that fails to load a Component is unready for some seconds before its exit appears
    /// in the pod's status, and no other sidecar may replace it as the canary meanwhile.
    ///
    /// Also returns true if the sidecar that would be the canary has just become ready. Another
    /// sidecar may have been the canary until then, and may still exit. That counts only soon after the
    /// change, so that an app whose readiness flaps does not hold it forever.
    fn is_canary_in_doubt(&self, written: Timestamp, now: Timestamp) -> bool {
        let next = self.ready().map(|sidecar| &sidecar.pod).min();
        let is_recent = |since| since >= written && now.duration_since(since) < EXIT_TIME;
        let is_in_doubt = |sidecar: &SidecarStatus| {
            let recovered = sidecar
                .ready
                .filter(|since| since.duration_since(written) < START_TIME);
            Some(&sidecar.pod) <= next
                && sidecar.started.is_some_and(|started| started <= written)
                && sidecar.unready.or(recovered).is_some_and(is_recent)
        };
        !self.has_started_with(written) && self.sidecars.iter().any(is_in_doubt)
    }

    /// Returns true if the ready sidecar at `address` may load a resource.
    fn may_load(
        &mut self,
        address: IpAddr,
        resource: &Resource,
        written: Timestamp,
        now: Timestamp,
    ) -> bool {
        let name = resource.name();
        let has_failed = self.failed(written).is_some();
        // Restarts already happen one at a time, so only a failure holds them back.
        if resource.kind().restarts_sidecars() {
            return !has_failed;
        }
        if has_failed || self.is_canary_in_doubt(written, now) {
            self.held_back.insert(name.into(), now);
            return false;
        }
        let held_back = self.held_back.get(name).copied();
        let trial = resource.available_since().max(held_back).unwrap_or(written);
        if self.has_started_with(written) || now.duration_since(trial) >= LOAD_TIME {
            self.held_back.remove(name);
            self.loaded.insert(name.into(), resource.fingerprint());
            return true;
        }
        let first = self.ready().min_by_key(|sidecar| &sidecar.pod);
        first.is_some_and(|first| first.address == Some(address))
    }
}

#[cfg(test)]
mod tests;
