//! The rules of a `NetworkPolicy`.

use k8s_openapi::api::networking::v1::{
    IPBlock, NetworkPolicyEgressRule, NetworkPolicyIngressRule, NetworkPolicyPeer,
    NetworkPolicyPort,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use crate::registry::network_policy::Labels;

const TCP: &str = "TCP";

/// The clients that a rule admits.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Clients {
    All,
    /// Only these peers. An empty list admits no client.
    Only(Vec<NetworkPolicyPeer>),
}

// === impl Clients ===

impl Clients {
    pub(super) const NONE: Self = Self::Only(Vec::new());

    /// Returns the pods of the policy's own namespace that `selector` selects.
    pub(super) fn pods(selector: LabelSelector) -> Self {
        Self::Only(vec![peer(selector)])
    }

    /// Returns the clients that `rule` admits to the TCP port with this number and name.
    pub(super) fn of(rule: &NetworkPolicyIngressRule, number: i32, name: &str) -> Self {
        match rule.from.as_deref().unwrap_or_default() {
            _ if !covers(rule.ports.as_deref(), number, name) => Self::NONE,
            [] => Self::All,
            peers => Self::Only(peers.to_vec()),
        }
    }

    pub(super) fn union(self, other: Self) -> Self {
        let (Self::Only(mut peers), Self::Only(others)) = (self, other) else {
            return Self::All;
        };
        for peer in others {
            if !peers.contains(&peer) {
                peers.push(peer);
            }
        }
        Self::Only(peers)
    }

    /// Compares peers only for equality, so the result can be smaller than the true intersection.
    pub(super) fn intersection(self, other: Self) -> Self {
        match (self, other) {
            (Self::All, clients) | (clients, Self::All) => clients,
            (Self::Only(mut peers), Self::Only(others)) => {
                peers.retain(|peer| others.contains(peer));
                Self::Only(peers)
            }
        }
    }

    /// Builds the rule that admits these clients to `ports`. Returns `None` if there is no client,
    /// because a rule without peers admits all clients.
    pub(super) fn ingress(&self, ports: &[i32]) -> Option<NetworkPolicyIngressRule> {
        let from = match self {
            Self::All => None,
            Self::Only(peers) if peers.is_empty() => return None,
            Self::Only(peers) => Some(peers.clone()),
        };
        Some(NetworkPolicyIngressRule {
            from,
            ports: Some(tcp(ports)),
        })
    }
}

/// Returns true if the ports of a rule include the TCP port with this number and name.
pub(super) fn covers(ports: Option<&[NetworkPolicyPort]>, number: i32, name: &str) -> bool {
    let includes = |entry: &NetworkPolicyPort| {
        let has_port = match &entry.port {
            None => true,
            Some(IntOrString::String(named)) => named == name,
            Some(IntOrString::Int(first)) => {
                (*first..=entry.end_port.unwrap_or(*first)).contains(&number)
            }
        };
        has_port && entry.protocol.as_deref().unwrap_or(TCP) == TCP
    };
    ports.is_none_or(|ports| ports.is_empty() || ports.iter().any(includes))
}

/// Builds the rule that allows connections to `ports` of the pods that `selector` selects in the
/// policy's own namespace.
pub(super) fn egress(selector: LabelSelector, ports: &[i32]) -> NetworkPolicyEgressRule {
    egress_to(vec![peer(selector)], ports)
}

/// Builds the rule that allows connections to `ports` of `peers`. Neither list may be empty.
pub(super) fn egress_to(peers: Vec<NetworkPolicyPeer>, ports: &[i32]) -> NetworkPolicyEgressRule {
    NetworkPolicyEgressRule {
        to: Some(peers),
        ports: Some(tcp(ports)),
    }
}

pub(super) fn block(cidr: &str) -> NetworkPolicyPeer {
    NetworkPolicyPeer {
        ip_block: Some(IPBlock {
            cidr: cidr.to_owned(),
            except: None,
        }),
        ..NetworkPolicyPeer::default()
    }
}

pub(super) fn with_labels(labels: Labels) -> LabelSelector {
    LabelSelector {
        match_labels: Some(labels),
        match_expressions: None,
    }
}

pub(super) fn peer(selector: LabelSelector) -> NetworkPolicyPeer {
    NetworkPolicyPeer {
        pod_selector: Some(selector),
        ..NetworkPolicyPeer::default()
    }
}

fn tcp(ports: &[i32]) -> Vec<NetworkPolicyPort> {
    let port = |port: &i32| NetworkPolicyPort {
        port: Some(IntOrString::Int(*port)),
        protocol: Some(TCP.to_owned()),
        end_port: None,
    };
    ports.iter().map(port).collect()
}
