//! Keeps a bound pod unready until its app listens.
//!
//! A sidecar does the same through its own readiness probe, so many apps have none. Without a probe,
//! a rollout would terminate the working pods as soon as the containers of the new pods have started.

use serde_json::json;
use trilby_model::{mesh::Mesh, shared::RELAY_PORT};

use crate::{
    operations::Operations,
    options::Options,
    pod::{AdmissionPod, Container},
};

/// Adds a TCP probe to the app's container, unless that container already has a probe that delays
/// its readiness. Knative probes the port itself.
pub(super) fn add(
    pod: &AdmissionPod,
    options: &Options,
    operations: &mut Operations,
) -> Result<(), serde_json::Error> {
    let app_port = options.app.port;
    if app_port <= 0 || pod.metadata.is_knative_pod() {
        return Ok(());
    }
    let Some((index, container)) = app_container(pod, app_port) else {
        return Ok(());
    };
    let Some(field) = probe_field(container) else {
        return Ok(());
    };
    // The relay's port is open only while the app's port is.
    let port = if options.container.relay {
        RELAY_PORT.into()
    } else {
        app_port
    };
    // Like a sidecar, the probe never restarts the app, and never makes a ready pod unready.
    let probe =
        json!({"tcpSocket": {"port": port}, "periodSeconds": 1, "failureThreshold": i32::MAX});
    operations.add(&["spec", "containers", &index.to_string(), field], probe)
}

/// Returns the container that declares `port`, or else the first one that is not a mesh proxy.
fn app_container(pod: &AdmissionPod, port: i32) -> Option<(usize, &Container)> {
    let containers = || pod.spec.containers.iter().enumerate();
    containers()
        .find(|(_, container)| container.declares_tcp_port(port))
        .or_else(|| containers().find(|(_, container)| Mesh::of_proxy(&container.name).is_none()))
}

/// Returns the field for the probe, or `None` if the container needs no probe.
///
/// A startup probe stops connecting to the app after its first success. But it would suspend a
/// liveness probe, so that an app that hangs before it listens would never restart.
fn probe_field(container: &Container) -> Option<&'static str> {
    if container.startup_probe.is_some() || container.readiness_probe.is_some() {
        None
    } else if container.liveness_probe.is_some() {
        Some("readinessProbe")
    } else {
        Some("startupProbe")
    }
}
