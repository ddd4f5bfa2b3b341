//! Checks that two control planes can share a cluster, and that no namespace is served by both.

use std::collections::BTreeSet;

use rstest::rstest;
use serde_json::Value;

use crate::chart::{named, objects, of_kind};

const CANARY: &str = "global.revision=canary";

/// Returns the kind and name of each cluster-scoped object.
fn cluster_scoped(objects: &[Value]) -> BTreeSet<String> {
    let outside = objects
        .iter()
        .filter(|object| object["metadata"]["namespace"].is_null());
    outside
        .map(|object| format!("{} {}", object["kind"], object["metadata"]["name"]))
        .collect()
}

#[test]
#[ignore = "needs Helm"]
fn revisions_share_no_cluster_scoped_object() {
    let values = [
        "dapr_sentry.rotation.restarts=true",
        "dapr_sidecar_injector.shutdownDelaySeconds=25",
    ];
    let default = objects(&values);
    let canary = objects(&[&values[..], &[CANARY]].concat());
    let default = cluster_scoped(&default);
    let canary = cluster_scoped(&canary);
    assert!(!canary.is_empty());
    let both: Vec<_> = default.intersection(&canary).collect();
    assert!(both.is_empty(), "{both:?}");
}

/// Returns true if the injector's webhook selects a namespace whose `trilby.dev/revision` label has
/// the value `label`.
fn serves(objects: &[Value], label: Option<&str>) -> bool {
    let webhook = of_kind(objects, "MutatingWebhookConfiguration")[0];
    let selector = &webhook["webhooks"][0]["namespaceSelector"]["matchExpressions"];
    let by_revision = selector
        .as_array()
        .unwrap()
        .iter()
        .find(|expression| expression["key"] == "trilby.dev/revision")
        .unwrap();
    match by_revision["operator"].as_str().unwrap() {
        "DoesNotExist" => label.is_none(),
        _ => by_revision["values"]
            .as_array()
            .unwrap()
            .iter()
            .any(|value| value.as_str() == label),
    }
}

#[rstest]
#[case(None, true, false)]
#[case(Some("canary"), false, true)]
#[case(Some("other"), false, false)]
#[ignore = "needs Helm"]
fn namespace_is_served_by_at_most_one_revision(
    #[case] label: Option<&str>,
    #[case] first: bool,
    #[case] canary: bool,
) {
    assert_eq!(serves(&objects(&[]), label), first);
    assert_eq!(serves(&objects(&[CANARY]), label), canary);
}

#[test]
#[ignore = "needs Helm"]
fn named_revision_disables_cluster_wide_features() {
    let objects = objects(&[CANARY]);
    assert!(
        !serde_json::json!(objects)
            .to_string()
            .contains("dapr-shared-instances")
    );
    let operator = named(&objects, "Deployment", "dapr-operator").to_string();
    for flag in [
        "--disable-crd-updates",
        "--disable-resource-status",
        "--disable-resource-validation",
        "--disable-service-reconciler",
    ] {
        assert!(operator.contains(flag), "{flag}");
    }
    assert!(of_kind(&objects, "ValidatingWebhookConfiguration").is_empty());
    let role = named(&objects, "ClusterRole", "dapr-operator-admin-canary");
    assert!(!role.to_string().contains("customresourcedefinitions"));
    let injector = named(&objects, "Deployment", "dapr-sidecar-injector").to_string();
    assert!(injector.contains("--webhook-name=dapr-sidecar-injector-canary"));
    let rules = named(&objects, "ClusterRole", "dapr-injector-canary").to_string();
    assert!(rules.contains("dapr-sidecar-injector-canary"));
}
