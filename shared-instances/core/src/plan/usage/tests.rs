use rstest::rstest;
use serde_json::{Map, json};

use super::*;
use crate::fixtures::{at, instance, key, shared};
use crate::{Registry, WatchedKind};

/// Returns the revision for the pod template. Each request has the name of a replica, its revision
/// and the revision that it requests. The replica `deleted` no longer exists.
fn revision(current: Option<&str>, requests: &[[&str; 3]]) -> Option<Box<str>> {
    let mut registry = Registry::default();
    registry.apply_workload(shared("web", 10));
    registry.apply_instance(instance(&json!({})));
    let metadata = |name: &str| {
        let labels = json!({"trilby.dev/instance": "checkout", "kubernetes.io/service-name": name});
        json!({"name": name, "namespace": "shop", "uid": name, "labels": labels})
    };
    let template = json!({"metadata": {"annotations": {"trilby.dev/app-revision": current}}});
    let deployment =
        json!({"metadata": metadata("checkout-shared"), "spec": {"template": template}});
    registry.apply(WatchedKind::Objects(ObjectKind::Deployment), &deployment);
    let report = |[pod, from, to]: &[&str; 3]| {
        let report = json!({"restart": {"from": from, "to": to}});
        ((*pod).to_owned(), json!(report.to_string()))
    };
    let data: Map<_, _> = requests.iter().map(report).collect();
    let usage = json!({"metadata": metadata("checkout-shared-usage"), "data": data});
    registry.apply(WatchedKind::Objects(ObjectKind::ConfigMap), &usage);
    let endpoints = ["new", "old"].map(|pod| json!({"addresses": [], "targetRef": {"name": pod}}));
    let slice = json!({
        "metadata": metadata("checkout-shared"), "addressType": "IPv4", "endpoints": endpoints,
    });
    registry.apply(WatchedKind::EndpointSlices, &slice);
    let decision = crate::decide(&registry, &key(), at(1_000_000));
    decision.inputs.revision
}

#[rstest]
#[case::never_requested(None, &[], None)]
#[case::first_request(None, &[["old", "", "a"]], Some("a"))]
#[case::outlives_the_reports(Some("a"), &[], Some("a"))]
#[case::replaced_replica_changes_its_mind(Some("a"), &[["old", "", "b"]], Some("a"))]
#[case::during_a_rollout(Some("a"), &[["old", "", "a"], ["new", "a", "b"]], Some("b"))]
#[case::deleted_replica(Some("a"), &[["deleted", "a", "b"]], Some("a"))]
fn only_a_replica_with_the_current_revision_can_change_it(
    #[case] current: Option<&str>,
    #[case] requests: &[[&str; 3]],
    #[case] expected: Option<&str>,
) {
    assert_eq!(revision(current, requests).as_deref(), expected);
}
