//! Tests of the rules that the replicas get from the app's pods.

use super::*;
use crate::BoundKind;

/// Returns a policy that lets the pods of `name` reach only these apps in their namespace.
fn may_call(name: &str, callees: &[&str], ports: &Value) -> Value {
    let peer = |app| json!({"podSelector": {"matchLabels": {"app": app}}});
    json!({
        "podSelector": {"matchLabels": {"app": name}}, "policyTypes": ["Egress"],
        "egress": [{"to": callees.iter().map(peer).collect::<Vec<_>>(), "ports": ports}],
    })
}

fn replica_of(namespace: &'static str, app_id: &str) -> Pod {
    Pod(
        namespace,
        json!({"dapr.io/app-id": app_id, "trilby.dev/instance": app_id}),
    )
}

impl Namespace {
    /// Adds a Deployment whose pods have the label `app: NAME`. Returns the apps to reconcile.
    fn add_callee(&mut self, namespace: &str, app_id: &str, name: &str) -> crate::Apps {
        let annotations = json!({"dapr.io/enabled": "true", "dapr.io/app-id": app_id});
        let template = json!({"metadata": {"labels": {"app": name}, "annotations": annotations}});
        let metadata = json!({"name": name, "namespace": namespace, "uid": name});
        let deployment = json!({"metadata": metadata, "spec": {"template": template}});
        self.registry
            .apply(WatchedKind::Workloads(BoundKind::Deployment), &deployment)
    }

    fn replica_egress(&self) -> String {
        json!(self.network().policies[0].spec)["egress"].to_string()
    }
}

#[test]
fn replicas_reach_only_what_the_app_may_reach() {
    let policy = may_call("web", &["store"], &json!([{"port": 6000}]));
    let namespace = Namespace::new(&json!({}), &[policy]);
    assert_eq!(namespace.open(&replica(), &neighbor("store")), [6000]);
    assert_eq!(namespace.open(&replica(), &neighbor("bank")), NONE);
    assert_eq!(namespace.open(&replica(), &remote()), NONE);
    assert_eq!(namespace.open(&replica(), &app()), TO_APP);
    assert_eq!(namespace.open(&replica(), &replica()), [3523, 50002]);
    assert_eq!(namespace.open(&app(), &replica()), API);
}

#[test]
fn replicas_with_copied_rules_reach_the_api_servers() {
    let mut namespace = Namespace::new(&json!({}), &[may_call("web", &["store"], &json!([]))]);
    assert!(namespace.network().warnings[0].contains("API server"));
    let slice = json!({
        "metadata": {"name": "kubernetes", "namespace": "default"}, "addressType": "IPv4",
        "endpoints": [{"addresses": ["192.0.2.1"]}], "ports": [{"port": 6443}],
    });
    let apps = namespace.registry.apply(WatchedKind::ApiServers, &slice);
    assert_eq!(apps, [key()].into());
    let rule = json!({"ports": [{"port": 6443, "protocol": "TCP"}], "to": [{"ipBlock": {"cidr": "192.0.2.1/32"}}]});
    assert!(namespace.replica_egress().contains(&rule.to_string()));
    assert_eq!(namespace.network().warnings, [""; 0]);
}

#[test]
fn namespace_that_restricts_all_pods_gets_no_copy() {
    let policies = [deny(&["Egress"]), may_call("web", &["store"], &json!([]))];
    let namespace = Namespace::new(&json!({}), &policies);
    assert_eq!(namespace.open(&replica(), &neighbor("store")), NONE);
    assert_eq!(namespace.network().warnings, [""; 0]);
}

#[rstest]
#[case::all_ports(json!([]), &[50002])]
#[case::named_port(json!([{"port": "dapr-internal"}]), &[50002])]
#[case::app_port(json!([{"port": 8080}]), &[])]
fn rule_for_the_pods_of_another_app_covers_its_instance(
    #[case] ports: Value,
    #[case] expected: &[i32],
) {
    let mut namespace = Namespace::new(&json!({}), &[may_call("web", &["cart"], &ports)]);
    assert!(
        !namespace
            .add_callee("shop", "bank", "bank")
            .contains(&key())
    );
    assert!(
        namespace
            .add_callee("shop", "basket", "cart")
            .contains(&key())
    );
    assert_eq!(
        namespace.open(&replica(), &replica_of("shop", "basket")),
        expected
    );
    assert_eq!(
        namespace.open(&replica(), &replica_of("shop", "bank")),
        NONE
    );

    // The instance would now also deliver the calls to pods that the rule does not select.
    assert!(
        namespace
            .add_callee("shop", "basket", "admin")
            .contains(&key())
    );
    assert_eq!(
        namespace.open(&replica(), &replica_of("shop", "basket")),
        NONE
    );
}

#[test]
fn rule_for_another_namespace_follows_its_labels() {
    let mut policy = may_call("web", &["cart"], &json!([]));
    policy["egress"][0]["to"][0]["namespaceSelector"] = json!({"matchLabels": {"team": "a"}});
    let mut namespace = Namespace::new(&json!({}), &[policy]);
    namespace.add_callee("other", "basket", "cart");
    for (team, is_allowed) in [("a", true), ("b", false)] {
        let other = json!({"metadata": {"name": "other", "labels": {"team": team}}});
        let apps = namespace.registry.apply(WatchedKind::Namespaces, &other);
        assert!(apps.contains(&key()));
        assert_eq!(namespace.replica_egress().contains("basket"), is_allowed);
    }
}

#[test]
fn no_pod_gets_the_egress_of_another_workload() {
    let policies = [
        may_call("web", &["store"], &json!([])),
        may_call("admin", &["store", "bank"], &json!([{"port": 6000}])),
    ];
    let mut namespace = Namespace::new(&json!({}), &policies);
    namespace.add_pod(&bound("admin"));
    assert_eq!(namespace.open(&replica(), &neighbor("store")), [6000]);
    assert_eq!(namespace.open(&replica(), &neighbor("bank")), NONE);
    assert!(namespace.network().warnings[0].contains("different egress rules"));
}

#[rstest]
#[case::same_callers("admin", json!([]), true)]
#[case::other_callers("admin", json!([{"port": 8080}]), false)]
#[case::pod_without_an_app_port("migration", json!([{"port": 8080}]), true)]
fn no_pod_gets_the_callers_of_another_workload(
    #[case] other: &str,
    #[case] ports: Value,
    #[case] is_admitted: bool,
) {
    let policies = [admit_front("web", &json!([])), admit_front(other, &ports)];
    let mut namespace = Namespace::new(&json!({}), &policies);
    namespace.add_pod(&bound(other));
    let open = namespace.open(&neighbor("front"), &replica());
    assert_eq!(open.contains(&50002), is_admitted);
    assert_eq!(namespace.isolated().is_none(), is_admitted);
}
