//! Which sidecars of an app may take up a changed resource now.
//!
//! A sidecar ends if it can't load a Component, or can't start with a Configuration. So one of the app's takes
//! it up first. The others follow when that went well, and else keep what they have: a mistake costs one
//! replica, not the app.
//!
//! Pods tell how it went, to each operator alike, also to one that has just started.

use std::collections::HashMap;
use std::net::IpAddr;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{ContainerStatus, Pod, PodStatus};
use trilby_diagnostics::Reason::SidecarCrashing;
use trilby_model::{APP_ID, DAPRD};

use crate::resource::Resource;
use crate::termination::{Failure, component_names, container_status, last_failure};
use crate::watchdog::has_sidecar;

/// A sidecar that can't load a Component has ended after this: a Component may take 5 s to start unless its
/// `initTimeout` says otherwise, and a sidecar as long to end (Dapr: `pkg/runtime/processor/components`).
const LOAD_TIME: SignedDuration = SignedDuration::from_secs(12);

/// A sidecar that is not ready for so long is not just starting.
const START_TIME: SignedDuration = SignedDuration::from_mins(1);

/// How long pods are taken to be as they were. All sidecars of a namespace ask at once.
const CACHE_TIME: SignedDuration = SignedDuration::from_secs(5);

/// The same, if a resource was written since, as far as clocks agree.
const OUTDATED_CACHE_TIME: SignedDuration = SignedDuration::from_secs(1);

/// From when a Component is available until all sidecars have loaded it: the first, then the others.
pub const ROLLOUT_TIME: SignedDuration = LOAD_TIME.saturating_mul(2);

/// The apps of a namespace by their ID, as their pods were when they were read last.
#[derive(Debug, Default)]
pub struct Namespace {
    apps: HashMap<Box<str>, App>,
    read: Timestamp,
    /// When they were to be read last, whether or not they could be.
    tried: Timestamp,
}

#[derive(Debug, Default)]
struct App {
    sidecars: Vec<SidecarStatus>,
    /// When the Components that it has loaded were written, by their names.
    loaded: HashMap<Box<str>, Timestamp>,
    /// When a failed sidecar last held back each Component that is not loaded yet, by name. No canary
    /// receives the Component meanwhile, so its trial starts again from that time.
    held_back: HashMap<Box<str>, Timestamp>,
    /// When the resource was written whose failure was told last.
    reported: Option<Timestamp>,
}

/// How the sidecar of a pod is.
#[derive(Debug)]
pub struct SidecarStatus {
    app_id: Box<str>,
    pod: Box<str>,
    address: Option<IpAddr>,
    /// When it was started last; none before that.
    started: Option<Timestamp>,
    /// Whether its container has ever run.
    has_run: bool,
    /// Since when it has not been ready; none if it is.
    unready: Option<Timestamp>,
    /// How it failed last.
    failure: Option<Failure>,
}

// === impl Namespace ===

impl Namespace {
    /// Takes all its sidecars as they are now.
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

    /// Whether it is known that an app has loaded a Component as it is.
    pub fn has_loaded(&self, app_id: &str, component: &Resource) -> bool {
        let app = self.apps.get(app_id);
        let loaded = app.and_then(|app| app.loaded.get(component.name()));
        let loaded = loaded.filter(|_| !component.kind().restarts_sidecars());
        loaded.is_some_and(|loaded| component.written() <= Some(*loaded))
    }

    /// Whether its pods have to be read before a resource is judged. If so, that counts as tried.
    pub fn is_outdated(&mut self, resource: &Resource, now: Timestamp) -> bool {
        let is_older = Some(self.read) < resource.available_since();
        let cache_time = if is_older {
            OUTDATED_CACHE_TIME
        } else {
            CACHE_TIME
        };
        // Clocks may be set back.
        let is_outdated = now.duration_since(self.tried).abs() >= cache_time;
        if is_outdated {
            self.tried = now;
        }
        is_outdated
    }

    /// Whether the sidecar at an address may take up a resource now. One that is starting takes up everything.
    pub fn may_take(&mut self, app_id: &str, address: IpAddr, resource: &Resource) -> bool {
        // A socket for both families has IPv4 addresses as IPv6 ones.
        let address = address.to_canonical();
        match (self.apps.get_mut(app_id), resource.written()) {
            (Some(app), Some(written)) if app.ready().any(|it| it.address == Some(address)) => {
                app.may_take(address, resource, written, self.read)
            }
            _ => true,
        }
    }

    /// What people should know of an app if a resource has kept a sidecar of it from being ready for long.
    /// Said once, with the reason of its Event.
    pub fn failure(&mut self, app_id: &str, resource: &Resource) -> Option<(&'static str, String)> {
        let (app, written) = (self.apps.get_mut(app_id)?, resource.written()?);
        let (sidecar, since) = app.failed(resource, written)?;
        if self.read.duration_since(since) < START_TIME || app.reported == Some(written) {
            return None;
        }
        let effect = if app.ready().next().is_some() {
            format!("since this was changed, so the others of app {app_id} keep what they had")
        } else {
            format!("for a minute, and no other of app {app_id} is")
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
        self.sidecars.iter().filter(|it| it.unready.is_none())
    }

    /// Returns true if a sidecar has started and become ready since a write, which proves that it works.
    fn has_started_with(&self, written: Timestamp) -> bool {
        self.ready().any(|sidecar| sidecar.started > Some(written))
    }

    /// A sidecar that has not been ready since a change, and since when. One that has not been for long
    /// before it is not looked at, and none if another one has started with it since. Where none is ready,
    /// the app may just start, or lack something else: there the sidecar must have said what it ended for.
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
        let mut unready = unready.filter_map(|it| Some((it, it.unready?)));
        unready.find(|(sidecar, since)| {
            if is_up {
                written.duration_since(*since) < START_TIME
            } else {
                sidecar.ended_for(resource, written)
            }
        })
    }

    /// Returns true if the ready sidecar at `address` may load a resource.
    fn may_take(
        &mut self,
        address: IpAddr,
        resource: &Resource,
        written: Timestamp,
        now: Timestamp,
    ) -> bool {
        let (name, has_failed) = (resource.name(), self.failed(resource, written).is_some());
        // Restarts happen one after another anyway.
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
        let first = self.ready().min_by_key(|it| &it.pod);
        first.is_some_and(|first| first.address == Some(address))
    }
}

// === impl SidecarStatus ===

impl SidecarStatus {
    /// Reads the status of a pod's sidecar.
    ///
    /// Returns `None` if the pod has no sidecar or says nothing about a change: it has terminated, or it is
    /// being deleted while its sidecar is ready.
    pub fn read(pod: &Pod) -> Option<Self> {
        let (metadata, status) = (&pod.metadata, pod.status.as_ref()?);
        let container = container_status(status, DAPRD);
        let is_ready = container.is_some_and(|it| it.ready);
        let state = container.and_then(|it| it.state.as_ref()?.running.as_ref());
        let has_terminated = matches!(status.phase.as_deref(), Some("Failed" | "Succeeded"));
        if !has_sidecar(pod)
            || has_terminated
            || (is_ready && metadata.deletion_timestamp.is_some())
        {
            return None;
        }
        let created = metadata.creation_timestamp.as_ref().map(|it| it.0);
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

    /// Returns true if the sidecar is overdue to run for the first time, as in a pod that is unschedulable
    /// or lacks an image. No resource causes that. Until then, the pod may be replacing a failed canary.
    fn is_stuck(&self, now: Timestamp) -> bool {
        let is_overdue = |since| now.duration_since(since) >= START_TIME;
        !self.has_run && self.unready.is_some_and(is_overdue)
    }

    /// Why it ended, or where to find that.
    fn cause(&self) -> (&'static str, String) {
        let Some(Failure { cause, .. }) = &self.failure else {
            let hint = format!("see kubectl logs {} --container daprd", self.pod);
            return ("SidecarNotReady", hint);
        };
        (SidecarCrashing.name(), format!("it ended with: {cause}"))
    }

    /// Whether it ended for a Component as it was written then.
    fn ended_for(&self, component: &Resource, written: Timestamp) -> bool {
        let failure = self.failure.as_ref().filter(|it| it.at >= Some(written));
        failure.is_some_and(|it| component_names(&it.cause).any(|name| name == component.name()))
    }
}

fn has_run(container: &ContainerStatus) -> bool {
    let mut states = container.state.iter().chain(&container.last_state);
    states.any(|state| state.running.is_some() || state.terminated.is_some())
}

fn unready_since(status: &PodStatus) -> Option<Timestamp> {
    let mut conditions = status.conditions.iter().flatten();
    let condition = conditions.find(|it| it.type_ == "ContainersReady" && it.status == "False")?;
    Some(condition.last_transition_time.as_ref()?.0)
}

#[cfg(test)]
mod tests;
