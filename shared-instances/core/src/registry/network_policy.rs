//! The `NetworkPolicies` that users have written, and the addresses of the API servers.

use std::collections::BTreeMap;
use std::net::IpAddr;

use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::api::networking::v1::{
    NetworkPolicyEgressRule, NetworkPolicyIngressRule, NetworkPolicySpec,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube_core::{Selector, SelectorExt as _};
use serde::Deserialize;
use serde_json::Value;
use trilby_model::shared::{INSTANCE, Names};

/// The labels of a pod.
pub(crate) type Labels = BTreeMap<String, String>;

/// A `NetworkPolicy` that does not belong to a shared instance.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct UserPolicy {
    pub(crate) pod_selector: LabelSelector,
    selector: Selector,
    /// The ingress rules, or `None` if the policy does not restrict ingress.
    pub(crate) ingress: Option<Vec<NetworkPolicyIngressRule>>,
    /// The egress rules, or `None` if the policy does not restrict egress.
    pub(crate) egress: Option<Vec<NetworkPolicyEgressRule>>,
    /// The pod selectors in the egress rules, each with true if it applies to other namespaces.
    destinations: Vec<(Selector, bool)>,
}

/// The addresses and the ports of the API servers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ApiServers {
    pub(crate) addresses: Vec<IpAddr>,
    pub(crate) ports: Vec<i32>,
}

/// Returns `None` for a selector that the API server would have rejected.
pub(crate) fn parse(selector: &LabelSelector) -> Option<Selector> {
    selector.clone().try_into().ok()
}

// === impl ApiServers ===

impl ApiServers {
    /// Returns `None` if the slice lists no address or no port, because a rule without them allows all.
    pub(super) fn read(slice: &Value) -> Option<Self> {
        let slice = EndpointSlice::deserialize(slice).ok()?;
        let addresses = slice
            .endpoints
            .iter()
            .flat_map(|endpoint| &endpoint.addresses);
        let ports = slice.ports.iter().flatten();
        let servers = Self {
            addresses: addresses
                .filter_map(|address| address.parse().ok())
                .collect(),
            ports: ports.filter_map(|port| port.port).collect(),
        };
        (!servers.addresses.is_empty() && !servers.ports.is_empty()).then_some(servers)
    }
}

// === impl UserPolicy ===

impl UserPolicy {
    /// Parses a policy. Returns `None` for a policy of a shared instance. The API server has validated
    /// the selector, and has filled in `policyTypes`.
    pub(crate) fn read(policy: &Value) -> Option<Self> {
        if is_generated(&policy["metadata"]) {
            return None;
        }
        let spec = NetworkPolicySpec::deserialize(&policy["spec"]).ok()?;
        let types = spec.policy_types.unwrap_or_default();
        let restricts = |direction| types.iter().any(|listed| listed == direction);
        let pod_selector = spec.pod_selector.unwrap_or_default();
        let egress = restricts("Egress").then(|| spec.egress.unwrap_or_default());
        let peers = egress
            .iter()
            .flatten()
            .flat_map(|rule| rule.to.iter().flatten());
        let destinations = peers.filter_map(|peer| {
            let pods = parse(peer.pod_selector.as_ref()?).filter(|pods| !pods.selects_all())?;
            Some((pods, peer.namespace_selector.is_some()))
        });
        Some(Self {
            destinations: destinations.collect(),
            selector: parse(&pod_selector)?,
            pod_selector,
            ingress: restricts("Ingress").then(|| spec.ingress.unwrap_or_default()),
            egress,
        })
    }

    /// Returns true if the policy applies to a pod with these labels.
    pub(crate) fn selects(&self, labels: &Labels) -> bool {
        self.selector.matches(labels)
    }

    /// Returns true if the policy applies to every pod of its namespace.
    pub(crate) fn selects_all(&self) -> bool {
        self.selector.selects_all()
    }

    /// Returns true if an egress rule may select a pod by these labels.
    pub(super) fn names(&self, labels: &Labels, is_in_same_namespace: bool) -> bool {
        let mut destinations = self.destinations.iter();
        destinations
            .any(|(pods, is_remote)| (*is_remote || is_in_same_namespace) && pods.matches(labels))
    }
}

/// Returns true if a policy has the label and the name that an instance gives its policies. The owner
/// is no criterion, because a restore can remove it.
fn is_generated(metadata: &Value) -> bool {
    let app_id = metadata["labels"][INSTANCE].as_str().unwrap_or_default();
    let name = metadata["name"].as_str().unwrap_or_default();
    Names::of(app_id)
        .is_ok_and(|names| name == names.instance() || name.starts_with(&names.app_service()))
}
