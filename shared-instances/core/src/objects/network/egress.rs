//! Gives the replicas the egress rules that the app's sidecars would have. Without them, a restricted
//! app could reach any address through daprd.

use std::net::IpAddr;

use k8s_openapi::api::networking::v1::{NetworkPolicyEgressRule as Rule, NetworkPolicyPeer};
use kube_core::{Selector, SelectorExt as _};
use trilby_model::mesh::AMBIENT_TUNNEL_PORT;
use trilby_model::shared::INSTANCE;
use trilby_model::{APP_ID, NamespacedName};

use super::audience::{INTERNAL_PORT_NAME, internal_port_of};
use super::rule::{block, covers, egress_to, with_labels};
use crate::app::App;
use crate::registry::binding::Binding;
use crate::registry::network::sidecar_labels;
use crate::registry::network_policy::{ApiServers, Labels, parse};

/// Label that Kubernetes gives each namespace.
const NAMESPACE_NAME: &str = "kubernetes.io/metadata.name";

/// The egress rules that the replicas get from the app's pods.
pub(super) struct Inherited {
    pub(super) rules: Vec<Rule>,
    pub(super) warnings: Vec<String>,
}

// === impl Inherited ===

impl Inherited {
    /// Combines the rules of each kind of pod. `None` stands for pods that no policy restricts. Every
    /// pod can make daprd connect, so the replicas get only the rules that all pods have.
    pub(super) fn new(app: &App<'_>, of_pods: &[Option<Vec<Rule>>]) -> Self {
        let restricted = of_pods.iter().flatten().cloned();
        let mut rules = restricted
            .reduce(|shared, next| intersection(&shared, &next))
            .unwrap_or_default();
        let is_kept = |own: &Vec<Rule>| own.iter().all(|rule| rules.contains(rule));
        let mut warnings = Vec::new();
        if !of_pods.iter().all(|own| own.as_ref().is_some_and(is_kept)) {
            warnings.push(format!(
                "the pods with app ID {} have different egress rules, so daprd can reach only the \
                 destinations that all of them may reach; give them the same NetworkPolicies, or \
                 different app IDs",
                app.id()
            ));
        }
        let to_instances: Vec<_> = rules
            .iter()
            .flat_map(|rule| to_instances(app, rule))
            .collect();
        rules.extend(to_instances);
        match app.registry.api_servers() {
            Some(servers) => rules.push(to_api_servers(servers)),
            None => warnings.push(format!(
                "the replicas have the egress rules of the app's pods, but the controller cannot read \
                 the EndpointSlice default/kubernetes; add a NetworkPolicy that lets the pods with the \
                 label {INSTANCE} reach the API server"
            )),
        }
        Self { rules, warnings }
    }
}

/// Compares peers and ports only for equality, so the result can be smaller than the true intersection.
fn intersection(first: &[Rule], second: &[Rule]) -> Vec<Rule> {
    let overlap = |one: &Rule, other: &Rule| {
        let to = common(one.to.as_deref(), other.to.as_deref())?;
        let ports = common(one.ports.as_deref(), other.ports.as_deref())?;
        Some(Rule {
            to: (!to.is_empty()).then_some(to),
            ports: (!ports.is_empty()).then_some(ports),
        })
    };
    let mut rules = Vec::new();
    for one in first {
        for rule in second.iter().filter_map(|other| overlap(one, other)) {
            if !rules.contains(&rule) {
                rules.push(rule);
            }
        }
    }
    rules
}

/// Returns the entries that both lists allow, or `None` if there are none. An empty list allows all.
fn common<T: Clone + PartialEq>(first: Option<&[T]>, second: Option<&[T]>) -> Option<Vec<T>> {
    match (first.unwrap_or_default(), second.unwrap_or_default()) {
        ([], entries) | (entries, []) => Some(entries.to_vec()),
        (first, second) => {
            let both = first.iter().filter(|entry| second.contains(entry));
            Some(both.cloned().collect::<Vec<_>>()).filter(|both| !both.is_empty())
        }
    }
}

/// Returns the rules for the instances of the apps whose sidecars `rule` would let daprd invoke. Replicas
/// lack the labels of their app's pods.
fn to_instances(app: &App<'_>, rule: &Rule) -> Vec<Rule> {
    let is_ambient = app
        .registry
        .settings
        .peers
        .as_ref()
        .is_some_and(|peers| peers.ambient);
    let mut rules = Vec::new();
    for peer in rule.to.iter().flatten() {
        let Some(pods) = peer.pod_selector.as_ref().and_then(parse) else {
            continue;
        };
        for callee in app.registry.apps_near(peer, &app.name.namespace) {
            let workloads = app.registry.workloads(callee);
            let Some(port) = workloads
                .first()
                .map(|oldest| internal_port_of(&oldest.settings))
            else {
                continue;
            };
            let mut ports = vec![(port, INTERNAL_PORT_NAME)];
            ports.extend(is_ambient.then_some((AMBIENT_TUNNEL_PORT, "")));
            ports.retain(|(number, name)| covers(rule.ports.as_deref(), *number, name));
            let ports: Vec<_> = ports.into_iter().map(|(number, _)| number).collect();
            let is_allowed = !ports.is_empty()
                && callee != app.name
                && selects_only_sidecars(&pods, callee, &workloads);
            if is_allowed {
                rules.push(egress_to(vec![replicas_of(callee)], &ports));
            }
        }
    }
    rules
}

/// Returns true if `pods` selects every pod to which the callee's instance delivers invocations, but not
/// the instance itself.
fn selects_only_sidecars(pods: &Selector, app: &NamespacedName, workloads: &[&Binding]) -> bool {
    let has_port = workloads.iter().any(|workload| workload.has_app_port());
    let mut called = workloads
        .iter()
        .filter(|workload| workload.has_app_port() || !has_port);
    let replica = [APP_ID, INSTANCE].map(|key| (key.to_owned(), app.name.to_string()));
    !pods.matches(&Labels::from(replica))
        && called.all(|workload| pods.matches(&sidecar_labels(workload)))
}

fn replicas_of(app: &NamespacedName) -> NetworkPolicyPeer {
    let selector =
        |key: &str, value: &str| with_labels([(key.to_owned(), value.to_owned())].into());
    NetworkPolicyPeer {
        namespace_selector: Some(selector(NAMESPACE_NAME, &app.namespace)),
        pod_selector: Some(selector(INSTANCE, &app.name)),
        ip_block: None,
    }
}

/// Unlike a sidecar, a replica watches the endpoints of the app.
fn to_api_servers(servers: &ApiServers) -> Rule {
    let host = |address: &IpAddr| match address {
        IpAddr::V4(_) => block(&format!("{address}/32")),
        IpAddr::V6(_) => block(&format!("{address}/128")),
    };
    egress_to(servers.addresses.iter().map(host).collect(), &servers.ports)
}
