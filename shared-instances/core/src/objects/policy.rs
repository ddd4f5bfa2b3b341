//! Builds the `NetworkPolicy` and the `PodDisruptionBudget` of a shared instance.

use k8s_openapi::api::networking::v1::{
    IPBlock, NetworkPolicy, NetworkPolicyIngressRule, NetworkPolicyPeer, NetworkPolicyPort,
    NetworkPolicySpec,
};
use k8s_openapi::api::policy::v1::{PodDisruptionBudget, PodDisruptionBudgetSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use trilby_crds::shared_instance::Strategy;
use trilby_model::mesh::{AMBIENT_PROBE_SOURCES, AMBIENT_TUNNEL_PORT};
use trilby_model::pod::PUBLIC_PORT;
use trilby_model::shared::{
    BOUND_TO, GRPC_PORT, HTTP_PORT, KEY_PORT, PROXY_HEALTH_PORT, PROXY_METRICS_PORT, REPLICA_PORT,
};

use super::metadata::{metadata, selector};
use crate::plan::Plan;
use crate::settings::Peers;

/// daprd's default internal gRPC port. The network policy ignores the annotations
/// `dapr.io/internal-grpc-port` and `dapr.io/metrics-port`. Otherwise, these annotations could open
/// other ports in a namespace that denies ingress by default.
const INTERNAL_PORT: i32 = 50002;
const METRICS_PORT: i32 = 9090;

/// Builds the `NetworkPolicy` of a shared instance.
///
/// daprd's public port is open only to the rollout controller, because it exposes component
/// metadata without a token. The kubelet can still probe that port, because every network policy
/// implementation allows traffic from the kubelet.
pub(super) fn network(plan: &Plan, peers: &Peers) -> NetworkPolicy {
    let monitoring = [
        METRICS_PORT,
        PROXY_METRICS_PORT.into(),
        PROXY_HEALTH_PORT.into(),
    ];
    let rules = [
        rule(&[bound(plan)], &[HTTP_PORT.into(), GRPC_PORT.into()]),
        rule(&[replicas(plan)], &[REPLICA_PORT.into(), INTERNAL_PORT]),
        rule(key_clients(plan, peers), &[KEY_PORT.into()]),
        rule(&peers.callers, &[INTERNAL_PORT]),
        rule(&peers.monitoring, &monitoring),
        rule(&peers.rollouts, &[PUBLIC_PORT.into(), METRICS_PORT]),
    ];
    let ambient = peers.ambient.then(|| ambient_rules(plan, peers));
    let rules = rules.into_iter().chain(ambient.into_iter().flatten());
    NetworkPolicy {
        metadata: metadata(plan, plan.names.instance()),
        spec: Some(NetworkPolicySpec {
            pod_selector: Some(selector(plan)),
            policy_types: Some(vec!["Ingress".to_owned()]),
            ingress: Some(rules.flatten().collect()),
            ..NetworkPolicySpec::default()
        }),
    }
}

// === impl Plan ===

impl Plan {
    /// Describes the traffic that the instance's `NetworkPolicy` blocks, although a sidecar would
    /// receive it.
    pub fn network_restrictions(&self, peers: &Peers) -> Vec<String> {
        let is_in_other_namespace =
            |peer: &NetworkPolicyPeer| peer.namespace_selector.is_some() || peer.ip_block.is_some();
        let custom_port = |setting, default| self.port(setting).filter(|port| *port != default);
        let mut blocked = Vec::new();
        if let Some(port) = custom_port("dapr.io/internal-grpc-port", INTERNAL_PORT) {
            blocked.push(format!(
                "all calls from other daprd processes to port {port}"
            ));
        } else if !peers.callers.iter().any(is_in_other_namespace) {
            blocked.push("invocations from apps in other namespaces".to_owned());
        }
        if peers.monitoring.is_empty()
            || custom_port("dapr.io/metrics-port", METRICS_PORT).is_some()
        {
            blocked.push("requests for metrics".to_owned());
        }
        blocked
    }
}

/// Builds the rules for Istio's ambient mode. All peers connect through one tunnel port, so the
/// policy cannot restrict a peer to its own ports. The Dapr API still requires a token.
fn ambient_rules(plan: &Plan, peers: &Peers) -> [Option<NetworkPolicyIngressRule>; 2] {
    let all = [
        &[bound(plan), replicas(plan)][..],
        key_clients(plan, peers),
        &peers.callers,
        &peers.monitoring,
        &peers.rollouts,
    ]
    .concat();
    let block = |cidr: &str| NetworkPolicyPeer {
        ip_block: Some(IPBlock {
            cidr: cidr.to_owned(),
            except: None,
        }),
        ..NetworkPolicyPeer::default()
    };
    let probes = NetworkPolicyIngressRule {
        from: Some(AMBIENT_PROBE_SOURCES.map(block).into()),
        ports: None,
    };
    [rule(&all, &[AMBIENT_TUNNEL_PORT]), Some(probes)]
}

/// Builds the `PodDisruptionBudget` for the Deployment strategy. The budget allows one eviction at
/// a time. Even an instance with a single replica therefore cannot block a node drain indefinitely.
pub(super) fn disruption(plan: &Plan) -> Option<PodDisruptionBudget> {
    (plan.strategy() == Strategy::Deployment).then(|| PodDisruptionBudget {
        metadata: metadata(plan, plan.names.instance()),
        spec: Some(PodDisruptionBudgetSpec {
            max_unavailable: Some(IntOrString::Int(1)),
            selector: Some(selector(plan)),
            unhealthy_pod_eviction_policy: Some("AlwaysAllow".to_owned()),
            ..PodDisruptionBudgetSpec::default()
        }),
        status: None,
    })
}

/// Returns a network policy peer for the pods that use the instance. The peer selects pods only in
/// the instance's namespace.
fn bound(plan: &Plan) -> NetworkPolicyPeer {
    let labels = [(BOUND_TO.to_owned(), plan.names.app_id().to_owned())];
    NetworkPolicyPeer {
        pod_selector: Some(LabelSelector {
            match_labels: Some(labels.into()),
            ..LabelSelector::default()
        }),
        ..NetworkPolicyPeer::default()
    }
}

/// Returns a network policy peer for the pods of the instance.
fn replicas(plan: &Plan) -> NetworkPolicyPeer {
    NetworkPolicyPeer {
        pod_selector: Some(selector(plan)),
        ..NetworkPolicyPeer::default()
    }
}

fn key_clients<'a>(plan: &Plan, peers: &'a Peers) -> &'a [NetworkPolicyPeer] {
    if plan.keys.has_keys {
        &peers.key_clients
    } else {
        &[]
    }
}

/// Builds an ingress rule. Returns `None` if there are no peers, because Kubernetes treats an empty
/// `from` list as allowing all clients.
fn rule(from: &[NetworkPolicyPeer], ports: &[i32]) -> Option<NetworkPolicyIngressRule> {
    let port = |port: &i32| NetworkPolicyPort {
        port: Some(IntOrString::Int(*port)),
        protocol: Some("TCP".to_owned()),
        ..NetworkPolicyPort::default()
    };
    (!from.is_empty()).then(|| NetworkPolicyIngressRule {
        from: Some(from.to_vec()),
        ports: Some(ports.iter().map(port).collect()),
    })
}
