//! Decides which clients outside the app may invoke it, and which may read its metrics.

use std::collections::BTreeMap;

use k8s_openapi::api::networking::v1::NetworkPolicyPeer;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, LabelSelectorRequirement};
use trilby_model::APP_ID;
use trilby_model::service::{INTERNAL_PORT, METRICS_PORT};

use super::isolation::Isolation;
use super::rule::{Clients, peer};
use crate::plan::Plan;
use crate::settings::Peers;

pub(super) const INTERNAL_PORT_NAME: &str = "dapr-internal";

/// The clients of one of daprd's ports.
pub(super) struct Audience {
    pub(super) clients: Clients,
    pub(super) port: i32,
    /// The traffic to this port that a sidecar would receive, but the instance does not.
    pub(super) blocked: Option<String>,
}

// === impl Audience ===

impl Audience {
    /// Returns the clients that may invoke the app.
    pub(super) fn callers(plan: &Plan, peers: &Peers, isolation: &Isolation<'_>) -> Self {
        let port = internal_port(plan);
        if peers.callers.is_none()
            && let Some(audience) = Self::of_sidecars(isolation, port, INTERNAL_PORT_NAME)
        {
            let blocked = "invocations that the namespace's policies admit to only some of the \
                 app's pods";
            return Self {
                blocked: isolation
                    .is_partial(port, INTERNAL_PORT_NAME)
                    .then(|| blocked.to_owned()),
                ..audience
            };
        }
        let listed = peers.callers.clone().unwrap_or_else(|| vec![dapr_pods()]);
        let is_in_other_namespace =
            |peer: &NetworkPolicyPeer| peer.namespace_selector.is_some() || peer.ip_block.is_some();
        let blocked = if port == INTERNAL_PORT {
            let is_local = !listed.iter().any(is_in_other_namespace);
            is_local.then(|| "invocations from apps in other namespaces".to_owned())
        } else {
            Some(format!(
                "all calls from other daprd processes to port {port}"
            ))
        };
        Self::listed(listed, INTERNAL_PORT, blocked)
    }

    /// Returns the clients that may read the metrics.
    pub(super) fn monitoring(plan: &Plan, peers: &Peers, isolation: &Isolation<'_>) -> Self {
        let port = port(&plan.settings, "dapr.io/metrics-port", METRICS_PORT);
        if peers.monitoring.is_none()
            && let Some(audience) = Self::of_sidecars(isolation, port, "dapr-metrics")
        {
            return audience;
        }
        let listed = peers.monitoring.clone().unwrap_or_default();
        let is_blocked = listed.is_empty() || port != METRICS_PORT;
        let blocked = is_blocked.then(|| "requests for metrics".to_owned());
        Self::listed(listed, METRICS_PORT, blocked)
    }

    /// Returns the clients that would reach this port of the app's sidecars. Returns `None` if the
    /// instance replaces no sidecar, or if a user restricts the instance instead of the app.
    fn of_sidecars(isolation: &Isolation<'_>, port: i32, name: &str) -> Option<Self> {
        let clients = if isolation.restricts_sidecars() {
            isolation.sidecar_clients(port, name)
        } else {
            isolation.is_open().then_some(Clients::All)?
        };
        Some(Self {
            clients,
            port,
            blocked: None,
        })
    }

    /// Listed peers get only the `default_port`. They are admitted even in a namespace that denies
    /// ingress, so an annotation must not choose the port.
    fn listed(peers: Vec<NetworkPolicyPeer>, default_port: i32, blocked: Option<String>) -> Self {
        Self {
            clients: Clients::Only(peers),
            port: default_port,
            blocked,
        }
    }
}

/// Returns the port on which daprd receives calls from other daprd processes.
pub(super) fn internal_port(plan: &Plan) -> i32 {
    internal_port_of(&plan.settings)
}

/// Returns that port for a daprd with these settings.
pub(super) fn internal_port_of(settings: &BTreeMap<String, String>) -> i32 {
    port(settings, "dapr.io/internal-grpc-port", INTERNAL_PORT)
}

fn port(settings: &BTreeMap<String, String>, setting: &str, default: i32) -> i32 {
    let port = settings
        .get(setting)
        .and_then(|port| port.trim().parse().ok());
    let port = port.filter(|port| super::is_port(*port));
    port.unwrap_or(default)
}

/// Returns the peer for all sidecar pods, bound pods and replicas in the instance's namespace.
fn dapr_pods() -> NetworkPolicyPeer {
    let has_app_id = LabelSelectorRequirement {
        key: APP_ID.to_owned(),
        operator: "Exists".to_owned(),
        values: None,
    };
    peer(LabelSelector {
        match_expressions: Some(vec![has_app_id]),
        match_labels: None,
    })
}
