//! Evaluates the generated policies together with those of a user, as a network plugin does.

mod inherited;

use kube_core::{Selector, SelectorExt as _};
use rstest::rstest;
use serde_json::Value;

use super::*;
use crate::fixtures::{at, instance, key, planned, shared};
use crate::registry::network_policy::Labels;
use crate::{Outcome, Registry, Settings, WatchedKind, decide};

const PORTS: [i32; 13] = [
    3500, 3501, 3511, 3520, 3523, 3524, 3525, 6000, 8080, 9090, 9091, 50001, 50002,
];
const API: [i32; 3] = [3500, 3525, 50001];
const TO_APP: [i32; 3] = [3524, 3525, 8080];
const NONE: [i32; 0] = [];

/// A pod's namespace and labels.
struct Pod(&'static str, Value);

fn app() -> Pod {
    bound("web")
}

fn bound(name: &str) -> Pod {
    let labels =
        json!({"app": name, "dapr.io/app-id": "checkout", "trilby.dev/bound-to": "checkout"});
    Pod("shop", labels)
}

fn replica() -> Pod {
    let labels = json!({"dapr.io/app-id": "checkout", "trilby.dev/instance": "checkout"});
    Pod("shop", labels)
}

fn neighbor(name: &str) -> Pod {
    Pod("shop", json!({"app": name, "dapr.io/app-id": name}))
}

fn remote() -> Pod {
    Pod("other", json!({"dapr.io/app-id": "remote"}))
}

/// The app `checkout` with the Deployment `web`, and the policies of its namespace.
struct Namespace {
    registry: Registry,
    user_policies: Vec<Value>,
}

impl Namespace {
    fn new(peers: &Value, user_policies: &[Value]) -> Self {
        let mut registry = Registry::new(Settings {
            peers: serde_json::from_value(peers.clone()).unwrap(),
            ..Settings::default()
        });
        let mut workload = shared("web", 10);
        workload.pods.labels = [("app".to_owned(), "web".to_owned())].into();
        registry.apply_workload(workload);
        registry.apply_instance(instance(&json!({})));
        for (number, spec) in user_policies.iter().enumerate() {
            let metadata = json!({"name": number.to_string(), "namespace": "shop"});
            let policy = json!({"metadata": metadata, "spec": spec});
            let apps = registry.apply(WatchedKind::NetworkPolicies, &policy);
            assert_eq!(apps, [key()].into());
        }
        Self {
            registry,
            user_policies: user_policies.to_vec(),
        }
    }

    fn add_pod(&mut self, pod: &Pod) {
        let metadata = json!({
            "name": pod.1["app"], "namespace": "shop", "labels": pod.1,
            "annotations": {"dapr.io/app-port": (pod.1["app"] != "migration").then_some("8080")},
            "creationTimestamp": at(0).to_string(),
        });
        self.registry
            .apply(WatchedKind::Pods, &json!({"metadata": metadata}));
    }

    fn network(&self) -> Network {
        decide(&self.registry, &key(), at(0)).inputs.network
    }

    /// Returns the message of the `Isolated` condition.
    fn isolated(&self) -> Option<String> {
        let outcome = Outcome {
            network_restrictions: self.network().restrictions,
            ..Outcome::default()
        };
        let status = planned(decide(&self.registry, &key(), at(0))).status(&outcome, at(0));
        let mut conditions = status.conditions.unwrap().into_iter();
        let isolated = conditions.find(|condition| condition.type_ == "Isolated");
        isolated.map(|condition| condition.message)
    }

    /// Returns the ports of `to` that the policies of both ends leave open for `from`.
    fn open(&self, from: &Pod, to: &Pod) -> Vec<i32> {
        let generated = self.network().policies.into_iter();
        let mut specs: Vec<_> = generated.map(|policy| json!(policy.spec)).collect();
        specs.extend(self.user_policies.clone());
        let is_open = |port: &i32| {
            allows(&specs, from, ["Egress", "egress", "to"], to, *port)
                && allows(&specs, to, ["Ingress", "ingress", "from"], from, *port)
        };
        PORTS.into_iter().filter(is_open).collect()
    }
}

fn allows(specs: &[Value], pod: &Pod, fields: [&str; 3], other: &Pod, port: i32) -> bool {
    let [direction, rules, peers] = fields;
    let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
    let any = |value: &Value, test: &dyn Fn(&Value) -> bool| {
        list(value).is_empty() || list(value).iter().any(test)
    };
    let applies = |spec: &&Value| {
        pod.0 == "shop"
            && selects(&spec["podSelector"], pod)
            && list(&spec["policyTypes"]).contains(&direction.into())
    };
    let is_other = |peer: &Value| {
        (other.0 == "shop" || peer["namespaceSelector"].is_object())
            && peer["ipBlock"].is_null()
            && selects(&peer["podSelector"], other)
    };
    let specs: Vec<_> = specs.iter().filter(applies).collect();
    let mut rules = specs.iter().flat_map(|spec| list(&spec[rules]));
    specs.is_empty()
        || rules.any(|rule| {
            any(&rule[peers], &is_other) && any(&rule["ports"], &|entry| entry["port"] == port)
        })
}

fn selects(selector: &Value, pod: &Pod) -> bool {
    let selector: Option<LabelSelector> = serde_json::from_value(selector.clone()).unwrap();
    let labels: Labels = serde_json::from_value(pod.1.clone()).unwrap();
    let selector = Selector::try_from(selector.unwrap_or_default()).unwrap();
    selector.matches(&labels)
}

fn deny(types: &[&str]) -> Value {
    json!({"podSelector": {}, "policyTypes": types})
}

/// Returns a policy that admits only the pods of `front` to these ports of the pods of `name`.
fn admit_front(name: &str, ports: &Value) -> Value {
    let front = json!({"podSelector": {"matchLabels": {"app": "front"}}});
    json!({
        "podSelector": {"matchLabels": {"app": name}}, "policyTypes": ["Ingress"],
        "ingress": [{"from": [front], "ports": ports}],
    })
}

#[rstest]
#[case::no_policy(&[])]
#[case::policy_of_another_app(&[admit_front("cart", &json!([]))])]
fn unrestricted_app_keeps_its_callers_and_scrapers(#[case] policies: &[Value]) {
    let namespace = Namespace::new(&json!({}), policies);
    assert_eq!(
        namespace.open(&remote(), &replica()),
        [3511, 9090, 9091, 50002]
    );
    assert_eq!(namespace.open(&remote(), &app()), PORTS);
    assert_eq!(namespace.open(&app(), &remote()), PORTS);
    assert_eq!(namespace.open(&replica(), &remote()), PORTS);
    assert_eq!(namespace.isolated(), None);
}

#[rstest]
fn default_deny_opens_only_the_path_between_app_and_instance(
    #[values(&["Ingress"][..], &["Egress"], &["Ingress", "Egress"])] types: &[&str],
) {
    let rollouts = json!({"rollouts": [{"namespaceSelector": {}}]});
    let namespace = Namespace::new(&rollouts, &[deny(types)]);
    assert_eq!(namespace.open(&app(), &replica()), API);
    assert_eq!(namespace.open(&replica(), &app()), TO_APP);
    assert_eq!(namespace.open(&replica(), &replica()), [3523, 50002]);
    assert_eq!(namespace.open(&app(), &app()), NONE);
    let unless = |direction| {
        if types.contains(&direction) {
            &NONE[..]
        } else {
            &PORTS
        }
    };
    for pod in [app(), replica()] {
        assert_eq!(namespace.open(&neighbor("front"), &pod), NONE);
        assert_eq!(namespace.open(&pod, &neighbor("front")), NONE);
        assert_eq!(namespace.open(&pod, &remote()), unless("Egress"));
    }
    assert_eq!(namespace.open(&remote(), &app()), unless("Ingress"));
    let reaches_instance = !namespace.open(&remote(), &replica()).is_empty();
    assert_eq!(reaches_instance, !types.contains(&"Ingress"));
    assert_eq!(namespace.isolated(), None);
}

#[rstest]
#[case::all_ports(json!([]), &[3511, 9090, 9091, 50002])]
#[case::all_tcp_ports(json!([{"protocol": "TCP"}]), &[3511, 9090, 9091, 50002])]
#[case::number(json!([{"port": 50002}]), &[50002])]
#[case::name(json!([{"port": "dapr-internal"}]), &[50002])]
#[case::range(json!([{"port": 50000, "endPort": 50002}]), &[50002])]
#[case::metrics(json!([{"port": "dapr-metrics"}]), &[3511, 9090, 9091])]
#[case::udp(json!([{"port": 50002, "protocol": "UDP"}]), &[])]
#[case::app_port(json!([{"port": 8080}]), &[])]
fn instance_admits_the_clients_that_would_reach_the_sidecar(
    #[case] ports: Value,
    #[case] expected: &[i32],
) {
    let namespace = Namespace::new(&json!({}), &[admit_front("web", &ports)]);
    assert_eq!(namespace.open(&neighbor("front"), &replica()), expected);
    assert_eq!(namespace.open(&neighbor("cart"), &replica()), NONE);
    assert_eq!(namespace.open(&remote(), &replica()), NONE);
    assert_eq!(namespace.open(&replica(), &app()), TO_APP);
    assert_eq!(namespace.open(&app(), &remote()), PORTS);
}

#[test]
fn policy_for_sidecars_restricts_the_instance() {
    let sidecars = json!({"matchLabels": {"dapr.io/sidecar-injected": "true"}});
    let policy = json!({"podSelector": sidecars, "policyTypes": ["Ingress"]});
    let namespace = Namespace::new(&json!({}), &[policy]);
    assert_eq!(namespace.open(&remote(), &replica()), NONE);
}

#[test]
fn pod_that_no_user_policy_selects_stays_unrestricted() {
    let mut policy = admit_front("job", &json!([{"port": 50002}]));
    policy["policyTypes"] = json!(["Ingress", "Egress"]);
    let mut namespace = Namespace::new(&json!({}), &[policy]);
    namespace.add_pod(&bound("job"));
    namespace.add_pod(&app());
    assert_eq!(namespace.open(&bound("job"), &replica()), API);
    assert_eq!(namespace.open(&replica(), &bound("job")), TO_APP);
    assert_eq!(namespace.open(&remote(), &app()), PORTS);
    assert_eq!(namespace.open(&app(), &remote()), PORTS);
    assert_eq!(namespace.open(&replica(), &remote()), NONE);
    assert_eq!(namespace.open(&remote(), &replica()), NONE);
    assert!(
        namespace
            .isolated()
            .unwrap()
            .contains("only some of the app's pods")
    );
}

#[test]
fn generated_policies_do_not_count_as_restrictions() {
    let restricted = Namespace::new(&json!({}), &[deny(&["Ingress"])]);
    let mut namespace = Namespace::new(&json!({}), &[]);
    for policy in restricted.network().policies {
        namespace
            .registry
            .apply(WatchedKind::NetworkPolicies, &json!(policy));
    }
    assert_eq!(namespace.open(&remote(), &app()), PORTS);
    assert!(namespace.open(&remote(), &replica()).contains(&50002));
}

#[rstest]
fn instance_that_stands_alone_admits_only_its_namespace(#[values(false, true)] has_pods: bool) {
    let replicas = json!({"matchLabels": {"trilby.dev/instance": "checkout"}});
    let policy = json!({"podSelector": replicas, "policyTypes": ["Ingress"]});
    let policies: Vec<_> = has_pods.then_some(policy).into_iter().collect();
    let mut namespace = Namespace::new(&json!({}), &policies);
    if !has_pods {
        namespace.registry.delete_workload(&shared("web", 10));
    }
    assert_eq!(namespace.open(&neighbor("front"), &replica()), [50002]);
    assert_eq!(namespace.open(&remote(), &replica()), NONE);
    let message = namespace.isolated().unwrap();
    assert!(
        message.contains("other namespaces and requests for metrics;"),
        "{message}"
    );
}

#[rstest]
fn listed_peers_replace_those_of_the_sidecar(#[values(&[][..], &["Ingress"])] types: &[&str]) {
    let peers =
        json!({"callers": [{"namespaceSelector": {}}], "monitoring": [{"podSelector": {}}]});
    let namespace = Namespace::new(&peers, &[deny(types)]);
    assert_eq!(namespace.open(&remote(), &replica()), [50002]);
    assert_eq!(
        namespace.open(&neighbor("front"), &replica()),
        [3511, 9090, 9091, 50002]
    );
    assert_eq!(namespace.isolated(), None);

    let namespace = Namespace::new(&json!({"callers": [], "monitoring": []}), &[deny(types)]);
    assert_eq!(namespace.open(&neighbor("front"), &replica()), NONE);
    assert!(namespace.isolated().is_some());
}

#[rstest]
#[case::of_the_sidecar(json!({}), "6000", &[3511, 6000, 9090, 9091], None)]
#[case::invalid(json!({}), "70000", &[3511, 9090, 9091, 50002], None)]
#[case::listed(
    json!({"callers": [{"namespaceSelector": {}}]}), "6000", &[3511, 9090, 9091, 50002],
    Some("blocks all calls from other daprd processes to port 6000;")
)]
fn annotation_moves_the_port_unless_the_peers_are_listed(
    #[case] peers: Value,
    #[case] port: &str,
    #[case] expected: &[i32],
    #[case] restriction: Option<&str>,
) {
    let mut namespace = Namespace::new(&peers, &[]);
    let spec = json!({"annotations": {"dapr.io/internal-grpc-port": port}});
    namespace.registry.apply_instance(instance(&spec));
    assert_eq!(namespace.open(&remote(), &replica()), expected);
    let message = namespace.isolated();
    assert_eq!(message.is_some(), restriction.is_some());
    assert!(
        message
            .unwrap_or_default()
            .contains(restriction.unwrap_or_default())
    );
}

#[test]
fn ambient_mode_opens_the_tunnel_on_each_path_and_admits_probes() {
    let policies = [
        deny(&["Egress"]),
        admit_front("web", &json!([{"port": 15008}])),
    ];
    let namespace = Namespace::new(&json!({"ambient": true}), &policies);
    let generated = namespace.network().policies.into_iter();
    let specs: Vec<_> = generated.map(|policy| json!(policy.spec)).collect();
    let enters = |from, to| allows(&specs, &to, ["Ingress", "ingress", "from"], &from, 15008);
    let leaves = |from, to| allows(&specs, &from, ["Egress", "egress", "to"], &to, 15008);
    assert!(enters(app(), replica()) && leaves(app(), replica()));
    assert!(enters(replica(), app()) && leaves(replica(), app()));
    assert!(enters(replica(), replica()) && leaves(replica(), replica()));
    assert!(enters(neighbor("front"), replica()) && !enters(neighbor("cart"), replica()));
    let probes = specs[0]["ingress"].as_array().unwrap().last().unwrap();
    assert_eq!(probes["from"][0]["ipBlock"]["cidr"], "169.254.7.127/32");
}

#[test]
fn disabled_policies_are_not_created() {
    let namespace = Namespace::new(&Value::Null, &[deny(&["Ingress"])]);
    assert_eq!(namespace.network().policies, []);
    assert_eq!(namespace.isolated(), None);
}
