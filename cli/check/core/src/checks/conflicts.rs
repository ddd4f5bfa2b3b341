//! Explains a failing sidecar by a conflict with its pod's spec.

use trilby_diagnostics::Reason::{
    self, ClusterDnsMissing, ServiceAccountTokenMissing, SidecarPortConflict,
};
use trilby_sidecar::Listener;

use crate::facts::{Container, PodFacts};

/// The name of the built-in secret store in daprd's errors.
const BUILT_IN_STORE: &str = " kubernetes (secretstores.kubernetes";
/// daprd's error if an API server cannot bind its port. The error does not name the port.
pub(super) const LISTEN_ERROR: &str = "could not listen on any endpoint";

/// A conflict that keeps a pod from running.
pub(super) struct Conflict {
    pub(super) reason: Reason,
    pub(super) problem: String,
    pub(super) remedy: &'static str,
}

/// Returns the conflict that explains why `daprd` exits with `error`.
pub(super) fn of_crash(pod: &PodFacts, daprd: &Container, error: &str) -> Option<Conflict> {
    if error.contains(BUILT_IN_STORE) {
        return Some(Conflict {
            reason: ServiceAccountTokenMissing,
            problem: "the built-in secret store has no service account token".to_owned(),
            remedy: ServiceAccountTokenMissing.remedy(),
        });
    }
    if error.contains(LISTEN_ERROR) {
        return declared_port(pod);
    }
    if error.contains("address already in use") {
        let mut listeners = pod.listeners.iter();
        let named = listeners.find(|listener| error.contains(&format!(":{}: ", listener.port)));
        return named.copied().map(port_conflict);
    }
    // Without DNS, daprd waits for sentry until its liveness probe fails, so its last line varies.
    // A daprd that loads resources has reached the control plane.
    let has_other_cause = daprd.start_failure.is_some()
        || error.contains("OOMKilled")
        || error.contains("failed to get configuration")
        || error.contains("INIT_COMPONENT_FAILURE");
    if has_other_cause { None } else { node_dns(pod) }
}

/// Returns the conflict that explains why daprd runs but does not become ready.
pub(super) fn of_wait(pod: &PodFacts) -> Option<Conflict> {
    // If daprd binds a contested port first, the other container fails instead.
    node_dns(pod).or_else(|| pod.failure_cause().and_then(|_| declared_port(pod)))
}

fn node_dns(pod: &PodFacts) -> Option<Conflict> {
    pod.node_dns.map(|dns| Conflict {
        reason: ClusterDnsMissing,
        problem: dns.problem().to_owned(),
        remedy: dns.remedy(),
    })
}

fn declared_port(pod: &PodFacts) -> Option<Conflict> {
    let mut listeners = pod.listeners.iter().copied();
    listeners
        .find(|listener| pod.ports.contains(&listener.port))
        .map(port_conflict)
}

fn port_conflict(listener: Listener) -> Conflict {
    Conflict {
        reason: SidecarPortConflict,
        problem: format!("daprd and another process both use port {}", listener.port),
        remedy: listener.remedy(),
    }
}
