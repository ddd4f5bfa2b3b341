//! Builds the `NetworkPolicies` of a shared instance, so that the instance does not change who can
//! reach the app.
//!
//! A sidecar's API listens on loopback, and its other ports are subject to the policies of its pod.
//! The instance's policy therefore admits only bound pods to the API, and admits to the other ports
//! the clients that would reach a sidecar.
//!
//! A pod is unrestricted in a direction until a policy selects it. The path between the app and its
//! instance therefore gets an egress rule, or a rule for the app's pods, only where a user's policy
//! already restricts that direction. If such a policy restricts the egress of only the app's pods, the
//! replicas get its rules.

mod audience;
mod egress;
mod isolation;
mod rule;

use std::collections::BTreeMap;

use k8s_openapi::api::networking::v1::{
    NetworkPolicy, NetworkPolicyEgressRule, NetworkPolicyIngressRule, NetworkPolicySpec,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use serde_json::json;
use sha2::{Digest, Sha256};
use trilby_model::mesh::{AMBIENT_PROBE_SOURCES, AMBIENT_TUNNEL_PORT};
use trilby_model::pod::PUBLIC_PORT;
use trilby_model::service::METRICS_PORT;
use trilby_model::shared::{
    BOUND_TO, GRPC_PORT, HTTP_PORT, KEY_PORT, PROXY_HEALTH_PORT, PROXY_METRICS_PORT, RELAY_PORT,
    RELEASED_RELAY_PORT, REPLICA_PORT,
};

use self::audience::{Audience, internal_port};
use self::egress::Inherited;
use self::isolation::Isolation;
use self::rule::{Clients, block, egress, with_labels};
use super::metadata::{metadata, selector};
use crate::app::App;
use crate::plan::Plan;
use crate::registry::network_policy::UserPolicy;
use crate::settings::Peers;

/// The `NetworkPolicies` of a shared instance.
#[derive(Clone, Debug, Default)]
pub struct Network {
    pub(super) policies: Vec<NetworkPolicy>,
    /// Describes the traffic that the policies block, although a sidecar would receive it.
    pub restrictions: Vec<String>,
    /// Describes the connections that the policies block, although the replicas may need them.
    pub warnings: Vec<String>,
}

struct Builder<'a> {
    plan: &'a Plan,
    peers: &'a Peers,
    isolation: Isolation<'a>,
}

// === impl Network ===

impl Network {
    /// Builds the policies. There are none if the cluster's settings disable them.
    pub(super) fn new(app: &App<'_>, plan: &Plan) -> Self {
        let Some(peers) = &app.registry.settings.peers else {
            return Self::default();
        };
        let isolation = Isolation::new(app, plan);
        let callers = Audience::callers(plan, peers, &isolation);
        let monitoring = Audience::monitoring(plan, peers, &isolation);
        let inherited = isolation
            .sidecar_egress()
            .map(|of_pods| Inherited::new(app, &of_pods));
        let builder = Builder {
            plan,
            peers,
            isolation,
        };
        let mut policies = vec![builder.for_replicas(&callers, &monitoring, inherited.as_ref())];
        policies.extend(builder.for_bound_pods());
        Self {
            policies,
            warnings: inherited.map_or_default(|egress| egress.warnings),
            restrictions: callers
                .blocked
                .into_iter()
                .chain(monitoring.blocked)
                .collect(),
        }
    }
}

// === impl Builder ===

impl Builder<'_> {
    fn for_replicas(
        &self,
        callers: &Audience,
        monitoring: &Audience,
        inherited: Option<&Inherited>,
    ) -> NetworkPolicy {
        let plan = self.plan;
        let metrics_ports = vec![
            monitoring.port,
            PROXY_METRICS_PORT.into(),
            PROXY_HEALTH_PORT.into(),
        ];
        let openings = [
            (Clients::pods(self.bound_pods()), api_ports()),
            (Clients::pods(selector(plan)), self.replica_ports()),
            (self.key_clients(), vec![KEY_PORT.into()]),
            (callers.clients.clone(), vec![callers.port]),
            (monitoring.clients.clone(), metrics_ports),
            (self.rollouts(), vec![PUBLIC_PORT.into(), METRICS_PORT]),
        ];
        let rules = openings.iter();
        let rules = rules.filter_map(|(clients, ports)| clients.ingress(ports));
        let mut ingress: Vec<_> = rules.collect();
        if self.peers.ambient {
            ingress.extend(self.ambient_rules(openings.map(|(clients, _)| clients)));
        }
        let is_restricted = inherited.is_some() || self.isolation.restricts_replica_egress();
        let egress = is_restricted.then(|| {
            let to_replicas = egress(selector(plan), &self.tunneled(self.replica_ports()));
            let to_app = self.app_ports();
            let to_app = to_app.map(|ports| egress(self.bound_pods(), &ports));
            let mut rules: Vec<_> = to_app.into_iter().chain([to_replicas]).collect();
            if let Some(inherited) = inherited {
                // The replicas pass calls on to the app's sidecars while the app changes its model.
                let ports = self.tunneled(vec![internal_port(plan)]);
                rules.push(egress(with_labels(plan.sidecar_labels()), &ports));
                rules.extend_from_slice(&inherited.rules);
            }
            rules
        });
        self.policy(plan.names.instance(), selector(plan), Some(ingress), egress)
    }

    /// Builds the policies for the app's end of the path. Each one selects the bound pods among those
    /// that a user's policy selects, so that it cannot be the first to restrict a pod.
    fn for_bound_pods(&self) -> Vec<NetworkPolicy> {
        let replicas = || selector(self.plan);
        let from_replicas = self.app_ports();
        let from_replicas =
            from_replicas.and_then(|ports| Clients::pods(replicas()).ingress(&ports));
        let to_replicas = egress(replicas(), &self.tunneled(api_ports()));
        let inbound = self.restricted(|policy| from_replicas.is_some() && policy.ingress.is_some());
        let outbound = self.restricted(|policy| policy.egress.is_some());
        let all: BTreeMap<_, _> = inbound.iter().chain(&outbound).collect();
        let policy = |(name, pods): (&String, &LabelSelector)| {
            let ingress = inbound.get(name).and(from_replicas.clone());
            let ingress = ingress.map(|rule| vec![rule]);
            let egress = outbound.get(name).map(|_| vec![to_replicas.clone()]);
            self.policy(name.clone(), pods.clone(), ingress, egress)
        };
        all.into_iter().map(policy).collect()
    }

    /// Returns the selectors of the bound pods that such policies restrict, each by the name of its
    /// policy. A selector for all bound pods replaces the others.
    fn restricted(
        &self,
        restricts: impl Fn(&UserPolicy) -> bool,
    ) -> BTreeMap<String, LabelSelector> {
        let prefix = self.plan.names.app_service();
        let mut selectors = BTreeMap::new();
        for selector in self.isolation.selectors_of_bound_pods(restricts) {
            let selector = self.only_bound(selector.clone());
            if selector == self.bound_pods() {
                return [(prefix, selector)].into();
            }
            let digest = Sha256::digest(json!(selector).to_string().as_bytes());
            let id = digest
                .iter()
                .take(8)
                .fold(0, |id, byte| (id << 8) | u64::from(*byte));
            selectors.insert(format!("{prefix}-{id:016x}"), selector);
        }
        selectors
    }

    /// Builds the rules for Istio's ambient mode. All clients connect through one tunnel port, so the
    /// policy cannot restrict a client to its own ports. The Dapr API still authenticates its clients.
    fn ambient_rules(
        &self,
        clients: impl IntoIterator<Item = Clients>,
    ) -> impl Iterator<Item = NetworkPolicyIngressRule> {
        // In the mesh, a user's policy admits the callers of a sidecar to the tunnel port.
        let inherited = match self.peers.callers {
            None if self.isolation.restricts_sidecars() => {
                self.isolation.sidecar_clients(AMBIENT_TUNNEL_PORT, "")
            }
            _ => Clients::NONE,
        };
        let clients = clients.into_iter().fold(inherited, Clients::union);
        let probes = NetworkPolicyIngressRule {
            from: Some(AMBIENT_PROBE_SOURCES.map(block).into()),
            ports: None,
        };
        let tunnel = clients.ingress(&[AMBIENT_TUNNEL_PORT]);
        tunnel.into_iter().chain([probes])
    }

    fn key_clients(&self) -> Clients {
        if self.plan.keys.has_keys {
            Clients::Only(self.peers.key_clients.clone())
        } else {
            Clients::NONE
        }
    }

    /// Returns the clients of daprd's public port, which exposes component metadata without a token.
    /// Only the rollout controller needs it, and only where it would reach a sidecar. Policies do not
    /// apply to the probes of the kubelet.
    fn rollouts(&self) -> Clients {
        if self.isolation.restricts_sidecars() {
            Clients::NONE
        } else {
            Clients::Only(self.peers.rollouts.clone())
        }
    }

    fn replica_ports(&self) -> Vec<i32> {
        vec![REPLICA_PORT.into(), internal_port(self.plan)]
    }

    /// Returns the ports on which the replicas call bound pods, or `None` if they do not call them. A
    /// pod without a relay is called on the app's own port.
    fn app_ports(&self) -> Option<Vec<i32>> {
        let port = self.plan.app_port().filter(|port| is_port(*port))?;
        Some(self.tunneled(vec![RELAY_PORT.into(), RELEASED_RELAY_PORT.into(), port]))
    }

    fn tunneled(&self, mut ports: Vec<i32>) -> Vec<i32> {
        ports.extend(self.peers.ambient.then_some(AMBIENT_TUNNEL_PORT));
        ports
    }

    fn bound_pods(&self) -> LabelSelector {
        self.only_bound(LabelSelector::default())
    }

    fn only_bound(&self, mut selector: LabelSelector) -> LabelSelector {
        let labels = selector.match_labels.get_or_insert_default();
        labels.insert(BOUND_TO.to_owned(), self.plan.names.app_id().to_owned());
        selector
    }

    /// Builds a policy that restricts only the directions for which it has a list of rules.
    fn policy(
        &self,
        name: String,
        pods: LabelSelector,
        ingress: Option<Vec<NetworkPolicyIngressRule>>,
        egress: Option<Vec<NetworkPolicyEgressRule>>,
    ) -> NetworkPolicy {
        let types = [
            ingress.as_ref().map(|_| "Ingress".to_owned()),
            egress.as_ref().map(|_| "Egress".to_owned()),
        ];
        NetworkPolicy {
            metadata: metadata(self.plan, name),
            spec: Some(NetworkPolicySpec {
                pod_selector: Some(pods),
                policy_types: Some(types.into_iter().flatten().collect()),
                ingress,
                egress,
            }),
        }
    }
}

/// Returns the ports on which bound pods call the Dapr API, with and without a relay.
fn api_ports() -> Vec<i32> {
    [HTTP_PORT, GRPC_PORT, RELAY_PORT].map(i32::from).into()
}

/// Returns false for a number with which the API server would reject the whole policy.
fn is_port(number: i32) -> bool {
    u16::try_from(number).is_ok_and(|number| number > 0)
}

#[cfg(test)]
mod tests;
