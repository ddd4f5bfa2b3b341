//! What a tenant writes reaches administrators, in their terminals and on their pages.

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
fn no_owner_gets_into_a_command(#[case] kind: &str, #[case] name: &str) {
    let mut cluster = Cluster::sound();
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
fn one_object_has_few_findings() {
    let mut cluster = Cluster::sound();
    let names = (0..40_000).map(|it| format!("x{it}"));
    let ignored = names.clone().collect::<Vec<_>>().join(",");
    cluster.patch(
        APP,
        &json!({"metadata": {"annotations": {"trilby.dev/ignore": ignored}}}),
    );
    let apps: Map<String, Value> = names.map(|it| (it, json!({}))).collect();
    cluster.patch(
        "Resiliency shop/usual",
        &json!({"spec": {"targets": {"apps": apps}}}),
    );
    assert_eq!(cluster.report().findings.len(), 20);
}

#[test]
fn the_reason_for_an_exception_is_one_line() {
    let mut cluster = Cluster::sound();
    cluster.patch(POD, &image("daprd:1.17.9"));
    let annotations = json!({"trilby.dev/ignore": "SidecarOutdated: a\nb\u{9b}c\u{202e}d"});
    cluster.patch(APP, &json!({"metadata": {"annotations": annotations}}));
    assert_eq!(cluster.report().ignored[0].because, "a b c d");
}

#[test]
fn copies_of_the_control_plane_are_none() {
    let mut cluster = Cluster::sound();
    for at in [INJECTOR, BUNDLE] {
        let mut copy = cluster.get(at);
        copy["metadata"]["namespace"] = "shop".into();
        cluster.patch(&at.replace("dapr-system", "shop"), &copy);
    }
    let facts = cluster.facts();
    assert!(facts.services().all(|it| it.key.namespace == "dapr-system"));
    assert_eq!(facts.roots().count(), 1);
    assert_eq!(cluster.report().findings, []);
}
