//! Who may connect to the instances, and how many of them a drain may stop at once.

use k8s_openapi::api::networking::v1::{
    NetworkPolicy, NetworkPolicyIngressRule, NetworkPolicyPeer, NetworkPolicyPort,
    NetworkPolicySpec,
};
use k8s_openapi::api::policy::v1::{PodDisruptionBudget, PodDisruptionBudgetSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde::Deserialize;
use trilby_crds::shared_instance::Strategy;
use trilby_model::shared::{BOUND_TO, GRPC_PORT, HTTP_PORT, PROXY_HEALTH_PORT, PROXY_METRICS_PORT};

use super::super::plan::Plan;
use super::{metadata, selector};

/// daprd's own, whatever `dapr.io/internal-grpc-port` and `dapr.io/metrics-port` say: who chooses them may
/// not open ports in a namespace that is closed.
const INTERNAL_PORT: i32 = 50002;
const METRICS_PORT: i32 = 9090;

/// Who may connect to instances beside the pods that use them. Nobody may where a list is empty.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Peers {
    /// Those that call apps: daprds, to the port at which they speak mTLS to each other.
    pub callers: Vec<NetworkPolicyPeer>,
    /// Those that read metrics.
    pub monitoring: Vec<NetworkPolicyPeer>,
}

/// daprd's public port stays shut: it tells about components without a token, and the kubelet,
/// who asks it, is let in by every implementation of these policies.
pub(super) fn network(plan: &Plan, peers: &Peers) -> NetworkPolicy {
    let monitoring = [
        METRICS_PORT,
        PROXY_METRICS_PORT.into(),
        PROXY_HEALTH_PORT.into(),
    ];
    let rules = [
        rule(&[bound(plan)], &[HTTP_PORT.into(), GRPC_PORT.into()]),
        rule(&peers.callers, &[INTERNAL_PORT]),
        rule(&peers.monitoring, &monitoring),
    ];
    NetworkPolicy {
        metadata: metadata(plan, plan.names.instance()),
        spec: Some(NetworkPolicySpec {
            pod_selector: Some(selector(plan)),
            policy_types: Some(vec!["Ingress".to_owned()]),
            ingress: Some(rules.into_iter().flatten().collect()),
            ..NetworkPolicySpec::default()
        }),
    }
}

/// One at a time. A drain never waits for a single instance for ever.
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

/// Pods of the same namespace.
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

/// None without peers: to Kubernetes an empty list would mean everybody.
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
