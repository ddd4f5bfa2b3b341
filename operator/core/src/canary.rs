//! Canary rollout: decides which sidecars of an app may load a changed resource.
//!
//! A sidecar exits if it cannot load a Component or cannot start with a Configuration. To limit the
//! damage, one sidecar of each app loads a change first. This sidecar is the canary. If the canary
//! stays ready, the other sidecars load the change too. Otherwise they keep the previous version. A
//! broken resource thus takes down one replica instead of the whole app.
//!
//! The outcome is derived from pod status, so all operator replicas see the same result, including
//! a replica that has just started.

use std::collections::HashMap;
use std::net::IpAddr;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{ContainerStatus, Pod, PodStatus};
use trilby_diagnostics::Reason::SidecarCrashing;
use trilby_model::{APP_ID, DAPRD};

use crate::resource::Resource;
use crate::termination::{Failure, component_names, container_status, last_failure};
use crate::watchdog::has_sidecar;

/// Maximum time that a sidecar takes to exit if it cannot load a Component. A Component may take 5
/// s to initialize unless it sets `initTimeout`. The sidecar may take another 5 s to shut down
/// (Dapr: `pkg/runtime/processor/components`).
const LOAD_TIME: SignedDuration = SignedDuration::from_secs(12);

/// Maximum time that a sidecar may be unready and still count as starting.
const START_TIME: SignedDuration = SignedDuration::from_mins(1);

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
}

#[derive(Debug, Default)]
struct App {
    sidecars: Vec<SidecarStatus>,
    /// The Components that the app has loaded. Maps each Component name to the write time of the
    /// loaded version.
    loaded: HashMap<Box<str>, Timestamp>,
    /// The last time that each Component was withheld because of a sidecar failure, by Component
    /// name. Contains only Components that are not loaded yet. A withheld Component does not even
    /// reach the canary, so its canary period restarts at the stored time.
    held_back: HashMap<Box<str>, Timestamp>,
    /// Write time of the last resource that was reported as the cause of a sidecar failure.
    reported: Option<Timestamp>,
}

/// Status of one pod's sidecar container.
#[derive(Debug)]
pub struct SidecarStatus {
    app_id: Box<str>,
    pod: Box<str>,
    address: Option<IpAddr>,
    /// Start time of the container. `None` if the container is not running.
    started: Option<Timestamp>,
    /// True if the container has run at least once.
    has_run: bool,
    /// Time since which the sidecar has been unready. `None` if it is ready.
    unready: Option<Timestamp>,
    /// The most recent failure of the container.
    failure: Option<Failure>,
}

// === impl Namespace ===

impl Namespace {
    /// Replaces the status of all sidecars in the namespace.
    pub fn update(&mut self, sidecars: Vec<SidecarStatus>, now: Timestamp) {
        self.read = now;
        self.apps.values_mut().for_each(|app| app.sidecars.clear());
        for sidecar in sidecars
            .into_iter()
            .filter(|sidecar| !sidecar.is_stuck(now))
        {
            let app = self.apps.entry(sidecar.app_id.clone()).or_default();
            app.sidecars.push(sidecar);
        }
        self.apps.retain(|_, app| !app.sidecars.is_empty());
    }

    /// Returns true if the app is known to have loaded the current version of a Component.
    pub fn has_loaded(&self, app_id: &str, component: &Resource) -> bool {
        let app = self.apps.get(app_id);
        let loaded = app.and_then(|app| app.loaded.get(component.name()));
        let loaded = loaded.filter(|_| !component.kind().restarts_sidecars());
        loaded.is_some_and(|loaded| component.written() <= Some(*loaded))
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
    /// starting may load every resource.
    pub fn may_load(&mut self, app_id: &str, address: IpAddr, resource: &Resource) -> bool {
        // A dual-stack socket reports IPv4 peers as IPv4-mapped IPv6 addresses.
        let address = address.to_canonical();
        match (self.apps.get_mut(app_id), resource.written()) {
            (Some(app), Some(written))
                if app.ready().any(|sidecar| sidecar.address == Some(address)) =>
            {
                app.may_load(address, resource, written, self.read)
            }
            _ => true,
        }
    }

    /// Returns the reason and note for a warning Event about a failed sidecar of the app. The
    /// sidecar must have been unready for at least a minute because of `resource`. Each version of
    /// a resource is reported once.
    pub fn failure(&mut self, app_id: &str, resource: &Resource) -> Option<(&'static str, String)> {
        let (app, written) = (self.apps.get_mut(app_id)?, resource.written()?);
        let (sidecar, since) = app.failed(resource, written)?;
        if self.read.duration_since(since) < START_TIME || app.reported == Some(written) {
            return None;
        }
        let effect = if app.ready().next().is_some() {
            format!(
                "since this resource changed, so the other sidecars of app {app_id} keep the \
                 previous version"
            )
        } else {
            format!("for a minute, and no other sidecar of app {app_id} is ready")
        };
        let (pod, (reason, cause)) = (&sidecar.pod, sidecar.cause());
        let note = format!("the sidecar of pod {pod} has not been ready {effect}; {cause}");
        app.reported = Some(written);
        Some((reason, note))
    }
}

// === impl App ===

impl App {
    fn ready(&self) -> impl Iterator<Item = &SidecarStatus> {
        self.sidecars
            .iter()
            .filter(|sidecar| sidecar.unready.is_none())
    }

    /// Returns true if a sidecar started after `written` and is now ready. Such a sidecar proves
    /// that the written resource works.
    fn has_started_with(&self, written: Timestamp) -> bool {
        self.ready().any(|sidecar| sidecar.started > Some(written))
    }

    /// Returns a sidecar that probably failed because of the change to `resource`. Also returns the
    /// time at which that sidecar became unready.
    ///
    /// Returns `None` if any sidecar has started successfully since the change. Sidecars that were
    /// unready long before the change are ignored. If no sidecar is ready, the app may still be
    /// starting or may have an unrelated problem. In that case, a sidecar is returned only if its
    /// termination message names the resource.
    fn failed(
        &self,
        resource: &Resource,
        written: Timestamp,
    ) -> Option<(&SidecarStatus, Timestamp)> {
        if self.has_started_with(written) {
            return None;
        }
        let is_up = self.ready().next().is_some();
        let unready = self.sidecars.iter();
        let mut unready = unready.filter_map(|sidecar| Some((sidecar, sidecar.unready?)));
        unready.find(|(sidecar, since)| {
            if is_up {
                written.duration_since(*since) < START_TIME
            } else {
                sidecar.exited_because_of(resource, written)
            }
        })
    }

    /// Returns true if the ready sidecar at `address` may load a resource.
    fn may_load(
        &mut self,
        address: IpAddr,
        resource: &Resource,
        written: Timestamp,
        now: Timestamp,
    ) -> bool {
        let (name, has_failed) = (resource.name(), self.failed(resource, written).is_some());
        // Restarts already happen one at a time, so only a failure holds them back.
        if resource.kind().restarts_sidecars() {
            return !has_failed;
        }
        if has_failed {
            self.held_back.insert(name.into(), now);
            return false;
        }
        let held_back = self.held_back.get(name).copied();
        let trial = resource.available_since().max(held_back).unwrap_or(written);
        if self.has_started_with(written) || now.duration_since(trial) >= LOAD_TIME {
            self.held_back.remove(name);
            self.loaded.insert(name.into(), written);
            return true;
        }
        let first = self.ready().min_by_key(|sidecar| &sidecar.pod);
        first.is_some_and(|first| first.address == Some(address))
    }
}

// === impl SidecarStatus ===

impl SidecarStatus {
    /// Reads the status of a pod's sidecar.
    ///
    /// Returns `None` if the pod's status says nothing about whether a resource change works. This
    /// is the case for pods without a sidecar, terminated pods, and terminating pods whose sidecar
    /// is still ready.
    pub fn read(pod: &Pod) -> Option<Self> {
        let (metadata, status) = (&pod.metadata, pod.status.as_ref()?);
        let container = container_status(status, DAPRD);
        let is_ready = container.is_some_and(|container| container.ready);
        let state = container.and_then(|container| container.state.as_ref()?.running.as_ref());
        let has_terminated = matches!(status.phase.as_deref(), Some("Failed" | "Succeeded"));
        if !has_sidecar(pod)
            || has_terminated
            || (is_ready && metadata.deletion_timestamp.is_some())
        {
            return None;
        }
        let created = metadata.creation_timestamp.as_ref().map(|time| time.0);
        let since = || unready_since(status).or(created);
        Some(Self {
            app_id: metadata.labels.as_ref()?.get(APP_ID)?.as_str().into(),
            pod: metadata.name.as_deref()?.into(),
            address: status.pod_ip.as_ref().and_then(|ip| ip.parse().ok()),
            started: state.and_then(|running| Some(running.started_at.as_ref()?.0)),
            has_run: container.is_some_and(has_run),
            unready: if is_ready { None } else { Some(since()?) },
            failure: container.and_then(last_failure),
        })
    }

    /// Returns true if the sidecar has never run and has been unready for at least `START_TIME`.
    /// For example, the pod is unschedulable or its image is missing. No Dapr resource can cause
    /// such a problem. A pod that has been unready for less time may be the replacement for a
    /// failed canary.
    fn is_stuck(&self, now: Timestamp) -> bool {
        let is_overdue = |since| now.duration_since(since) >= START_TIME;
        !self.has_run && self.unready.is_some_and(is_overdue)
    }

    /// Returns the Event reason and a message. The message gives the cause of the sidecar's exit,
    /// or says where to find the cause.
    fn cause(&self) -> (&'static str, String) {
        let Some(Failure { cause, .. }) = &self.failure else {
            let hint = format!("see kubectl logs {} --container daprd", self.pod);
            return ("SidecarNotReady", hint);
        };
        (SidecarCrashing.name(), format!("it exited with: {cause}"))
    }

    /// Returns true if the sidecar exited at or after the time `written`, and its error message
    /// mentions the Component.
    fn exited_because_of(&self, component: &Resource, written: Timestamp) -> bool {
        let failure = self
            .failure
            .as_ref()
            .filter(|failure| failure.at >= Some(written));
        failure.is_some_and(|failure| {
            component_names(&failure.cause).any(|name| name == component.name())
        })
    }
}

fn has_run(container: &ContainerStatus) -> bool {
    let mut states = container.state.iter().chain(&container.last_state);
    states.any(|state| state.running.is_some() || state.terminated.is_some())
}

fn unready_since(status: &PodStatus) -> Option<Timestamp> {
    let mut conditions = status.conditions.iter().flatten();
    let condition = conditions
        .find(|condition| condition.type_ == "ContainersReady" && condition.status == "False")?;
    Some(condition.last_transition_time.as_ref()?.0)
}

#[cfg(test)]
mod tests;
