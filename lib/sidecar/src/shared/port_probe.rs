//! Keeps a bound pod unready until its app listens.
//!
//! A sidecar does the same through its own readiness probe, so many apps have none. Without a probe,
//! a rollout would terminate the working pods as soon as the containers of the new pods have started.

use std::net::IpAddr;

use serde_json::json;
use trilby_model::{mesh::Mesh, shared::RELAY_PORT};

use crate::{
    operations::Operations,
    options::Options,
    pod::{AdmissionPod, Container},
};

/// Adds a TCP probe of the app's port, unless the app has a probe that delays its readiness. Knative
/// probes the port itself.
pub(super) fn add(
    pod: &AdmissionPod,
    options: &Options,
    operations: &mut Operations,
) -> Result<(), serde_json::Error> {
    let Some(app_port) = port_in_pod(options).filter(|_| !pod.metadata.is_knative_pod()) else {
        return Ok(());
    };
    // The probe connects to the pod's address, so any container can carry it.
    let mut candidates = possible_apps(pod, app_port);
    let free = candidates.find_map(|(index, container)| Some((index, probe_field(container)?)));
    let Some((index, field)) = free else {
        return Ok(());
    };
    // The relay's port is open only while the app's port is.
    let port = if options.container.relay {
        RELAY_PORT
    } else {
        app_port
    };
    // Like a sidecar, the probe never restarts the app, and never makes a ready pod unready.
    let probe =
        json!({"tcpSocket": {"port": port}, "periodSeconds": 1, "failureThreshold": i32::MAX});
    operations.add(&["spec", "containers", &index.to_string(), field], probe)
}

/// Returns the app's port, or `None` if the app has no valid port or runs on another host.
fn port_in_pod(options: &Options) -> Option<u16> {
    let is_local = match options.app.channel_address.as_str() {
        "" | "localhost" => true,
        host => host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback()),
    };
    let port = u16::try_from(options.app.port).ok()?;
    (is_local && port != 0).then_some(port)
}

/// Returns the containers that declare `port`. If none does, any container except a mesh proxy can be
/// the app.
fn possible_apps(pod: &AdmissionPod, port: u16) -> impl Iterator<Item = (usize, &Container)> {
    let containers = &pod.spec.containers;
    let declares_port = move |container: &Container| container.declares_tcp_port(port.into());
    let is_declared = containers.iter().any(declares_port);
    containers.iter().enumerate().filter(move |(_, container)| {
        if is_declared {
            declares_port(container)
        } else {
            Mesh::of_proxy(&container.name).is_none()
        }
    })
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
