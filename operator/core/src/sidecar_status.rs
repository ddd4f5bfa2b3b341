//! The status of a pod's sidecar, as far as it shows whether a changed resource works.

use std::net::IpAddr;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Pod, PodStatus};
use trilby_model::{APP_ID, DAPRD};

use crate::resource::Resource;
use crate::termination::{Failure, component_names, container_status, last_failure};
use crate::watchdog::has_sidecar;

/// Status of one pod's sidecar container.
#[derive(Debug)]
pub struct SidecarStatus {
    pub(crate) app_id: Box<str>,
    pub(crate) pod: Box<str>,
    pub(crate) address: Option<IpAddr>,
    /// Start time of the container. `None` if the container is not running.
    pub(crate) started: Option<Timestamp>,
    /// Time since which the sidecar has been unready. `None` if it is ready.
    pub(crate) unready: Option<Timestamp>,
    /// Time at which the pod's containers became ready. `None` if any of them is unready.
    pub(crate) ready: Option<Timestamp>,
    /// The most recent failure of the container.
    failure: Option<Failure>,
}

/// Returns the note for a warning Event if a sidecar has exited because of the current version of
/// `component`, and has not recovered. The note never quotes daprd's log.
pub fn crash(sidecars: &[SidecarStatus], component: &Resource) -> Option<String> {
    let written = component.written()?;
    sidecars.iter().find_map(|sidecar| {
        let failure = sidecar.exit_since(written)?;
        let is_suspect = if failure.needs_log {
            component.is_visible_to(&sidecar.app_id) && sidecar.unready >= Some(written)
        } else {
            component_names(&failure.cause).any(|name| name == component.name())
        };
        let pod = &sidecar.pod;
        let code = failure.exit_code;
        is_suspect.then(|| {
            format!(
                "the sidecar of pod {pod} exited with code {code} after this Component changed; run \
                 trilby check or kubectl logs {pod} --container daprd --previous to see the cause"
            )
        })
    })
}

// === impl SidecarStatus ===

impl SidecarStatus {
    /// Reads the status of a pod's sidecar.
    ///
    /// Returns `None` if the pod's status says nothing about whether a resource change works. This
    /// is the case for pods without a sidecar, terminated pods, and terminating pods whose sidecar
    /// is still ready.
    pub fn read(pod: &Pod) -> Option<Self> {
        let metadata = &pod.metadata;
        let status = pod.status.as_ref()?;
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
        let since = || readiness_since(status, "False").or(created);
        Some(Self {
            app_id: metadata.labels.as_ref()?.get(APP_ID)?.as_str().into(),
            pod: metadata.name.as_deref()?.into(),
            address: status.pod_ip.as_ref().and_then(|ip| ip.parse().ok()),
            started: state.and_then(|running| Some(running.started_at.as_ref()?.0)),
            unready: if is_ready { None } else { Some(since()?) },
            ready: readiness_since(status, "True"),
            failure: container.and_then(last_failure),
        })
    }

    /// Returns the sidecar's last failure, if the sidecar exited at or after `time` and
    /// is not ready.
    pub(crate) fn exit_since(&self, time: Timestamp) -> Option<&Failure> {
        let failure = self.failure.as_ref()?;
        (self.unready.is_some() && failure.at >= Some(time)).then_some(failure)
    }
}

/// Returns the time since which the condition `ContainersReady` has had `value`.
fn readiness_since(status: &PodStatus, value: &str) -> Option<Timestamp> {
    let mut conditions = status.conditions.iter().flatten();
    let condition = conditions
        .find(|condition| condition.type_ == "ContainersReady" && condition.status == value)?;
    Some(condition.last_transition_time.as_ref()?.0)
}
