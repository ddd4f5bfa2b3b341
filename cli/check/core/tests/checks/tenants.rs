//! Tests the handling of tenant-controlled input. Administrators see this input in their terminals
//! and in the console.

mod large_inputs;

use rstest::rstest;
use serde_json::{Map, Value, json};

use crate::cluster::Cluster;
use crate::{APP, BUNDLE, INJECTOR, POD, image};

#[rstest]
#[case("Deployment", "x;touch /tmp/x;#")]
#[case("node;id", "x")]
#[case("Namespace", "bank")]
#[case("ClusterRoleBinding", "cluster-admin")]
#[case("Deployment", "x\n\nCRITICAL")]
fn untrusted_owner_is_not_used_in_commands(#[case] kind: &str, #[case] name: &str) {
    let mut cluster = Cluster::healthy();
    let owner =
        json!({"apiVersion": "v1", "kind": kind, "name": name, "uid": "1", "controller": true});
    cluster.patch(POD, &json!({"metadata": {"ownerReferences": [owner]}}));
    cluster.patch(POD, &image("daprd:1.17.9"));
    let remedy = &cluster.report().findings[0].remedy;
    assert_eq!(
        remedy,
        "kubectl -n shop delete pod/checkout-5d4-x, and create it again"
    );
}

#[test]
fn limits_findings_per_object() {
    let mut cluster = Cluster::healthy();
    let names = (0..40_000).map(|number| format!("x{number}"));
    let ignored = names.clone().collect::<Vec<_>>().join(",");
    cluster.patch(
        APP,
        &json!({"metadata": {"annotations": {"trilby.dev/ignore": ignored}}}),
    );
    let apps: Map<String, Value> = names.map(|name| (name, json!({}))).collect();
    cluster.patch(
        "Resiliency shop/usual",
        &json!({"spec": {"targets": {"apps": apps}}}),
    );
    assert_eq!(cluster.report().findings.len(), 20);
}

#[test]
fn ignore_justification_is_sanitized_to_one_line() {
    let mut cluster = Cluster::healthy();
    cluster.patch(POD, &image("daprd:1.17.9"));
    let annotations = json!({"trilby.dev/ignore": "SidecarOutdated: a\nb\u{9b}c\u{202e}d"});
    cluster.patch(APP, &json!({"metadata": {"annotations": annotations}}));
    assert_eq!(cluster.report().ignored[0].because, "a b c d");
}

#[test]
fn ignores_tenant_copies_of_the_control_plane() {
    let mut cluster = Cluster::healthy();
    for at in [INJECTOR, BUNDLE] {
        let mut copy = cluster.get(at);
        copy["metadata"]["namespace"] = "shop".into();
        cluster.patch(&at.replace("dapr-system", "shop"), &copy);
    }
    let facts = cluster.facts();
    assert!(
        facts
            .services()
            .all(|service| service.key.namespace == "dapr-system")
    );
    assert_eq!(facts.roots().count(), 1);
    assert_eq!(cluster.report().findings, []);
}

#[test]
fn repeated_scope_counts_a_reader_of_a_secret_store_once() {
    let mut cluster = Cluster::healthy();
    let spec = json!({"type": "secretstores.local.env", "version": "v1"});
    let store = json!({"spec": spec, "scopes": ["checkout", "checkout"]});
    cluster.patch("Component shop/vault", &store);
    let findings = cluster.report().findings;
    assert_eq!(findings.len(), 1, "{findings:?}");
    assert!(findings[0].message.starts_with("1 workloads can read"));
}
