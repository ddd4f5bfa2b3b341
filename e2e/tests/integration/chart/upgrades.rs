//! Checks against a real API server that an upgrade either succeeds or changes nothing.

mod api_keys;
mod release;
mod volumes;

use rstest::rstest;
use serde_json::json;
use trilby_test_tools::DaprRelease::{Baseline, Previous};

use self::release::{
    Apply::{self, ClientSide, ServerSide},
    Chart::{self, Dapr, Trilby},
    Release,
};
use crate::chart::{ALL_WORKLOADS, dashboard, render};

const HA: &str = "global.ha.enabled=true";
const PLACEMENT: &str = "statefulset/dapr-placement-server";

/// Values of both charts that change a field of an existing object, other than its pod template.
const CHANGED_FIELDS: [&str; 7] = [
    "global.labels.team=a,global.k8sLabels.unit=b",
    "global.ha.disruption.minimumAvailable=1,global.ha.disruption.maximumUnavailable=",
    "global.priorityClassName=system-cluster-critical,global.prometheus.port=9191",
    "dapr_operator.apiService.type=NodePort,dapr_sentry.service.type=LoadBalancer",
    "dapr_placement.ports.apiPort=50015,dapr_operator.ports.port=8443",
    "dapr_rbac.secretReader.enabled=true",
    HA,
];

/// Values of Trilby's chart that change these fields again, or the scope of the roles.
const OTHER_FIELDS: [&str; 4] = [
    "global.priorityClassName=system-node-critical",
    "global.ipFamilyPolicy=RequireDualStack,global.ipFamilies={IPv4,IPv6}",
    "global.rbac.namespaced=true,global.prometheus.enabled=false",
    "dapr_placement.replicaCount=5,dapr_scheduler.replicaCount=5",
];

#[rstest]
#[case(Dapr(Previous), ClientSide)]
#[case(Dapr(Baseline), ServerSide)]
#[ignore = "needs Helm and kube-apiserver"]
fn values_for_mutable_fields_can_change(#[case] chart: Chart, #[case] apply: Apply) {
    let release = Release::install(chart, apply, &CHANGED_FIELDS);
    release.upgrade(Trilby, &[]).unwrap();
    release.upgrade(Trilby, &CHANGED_FIELDS).unwrap();
    release.upgrade(Trilby, &OTHER_FIELDS).unwrap();
    release.upgrade(Trilby, &[ALL_WORKLOADS]).unwrap();
    release.upgrade(Trilby, &[]).unwrap();
}

#[rstest]
#[case(Dapr(Previous), ClientSide)]
#[case(Dapr(Baseline), ServerSide)]
#[ignore = "needs Helm and kube-apiserver"]
fn placement_keeps_the_volumes_of_dapr_until_they_are_removed(
    #[case] chart: Chart,
    #[case] apply: Apply,
) {
    let release = Release::install(chart, apply, &[HA]);
    let claims = || release.get(PLACEMENT)["spec"]["volumeClaimTemplates"].take();
    let before = claims();
    let notes = release.upgrade(Trilby, &[HA]).unwrap();
    assert!(notes.contains("Remove placement's volumes"), "{notes}");
    assert!(before.is_array() && claims() == before);

    release.follow("migrate", "Remove placement's volumes");
    assert!(claims().is_null());
    let in_memory = "dapr_placement.cluster.forceInMemoryLog=true";
    release.upgrade(chart, &[HA, in_memory]).unwrap();
}

#[test]
#[ignore = "needs Helm and kube-apiserver"]
fn second_ip_family_is_removed_only_with_a_single_stack() {
    let dual = "global.ipFamilyPolicy=PreferDualStack";
    let release = Release::install(Trilby, ServerSide, &[dual]);
    let ipv4 = "global.ipFamilies={IPv4}";
    release.assert_refused(&[dual, ipv4], &["would remove the second entry"]);
    let single = "global.ipFamilyPolicy=SingleStack";
    release.upgrade(Trilby, &[single, ipv4]).unwrap();
}

#[test]
#[ignore = "needs Helm and kube-apiserver"]
fn primary_ip_family_changes_only_on_new_services() {
    let release = Release::install(Dapr(Baseline), ServerSide, &[]);
    let ipv6 = "global.ipFamilies={IPv6}";
    release.assert_refused(&[ipv6], &["Service dapr-api", "list IPv4 first"]);
    release.kubectl(&["delete", "services", "-l=app.kubernetes.io/part-of=dapr"]);
    release.upgrade(Trilby, &[ipv6]).unwrap();
    release.upgrade(Trilby, &[]).unwrap();
    let families = &release.get("service/dapr-api")["spec"]["ipFamilies"];
    assert_eq!(families, &json!(["IPv6"]));
}

#[test]
#[ignore = "needs Helm and kube-apiserver"]
fn object_of_another_owner_stops_the_upgrade_before_any_change() {
    let release = Release::install(Dapr(Baseline), ServerSide, &[]);
    release.kubectl(&[
        "create",
        "role",
        "dapr-placement",
        "--verb=get",
        "--resource=pods",
    ]);
    release.assert_refused(&[], &["\"dapr-placement\"", "invalid ownership metadata"]);
}

/// The type of a Secret is immutable, and Dapr's chart accepts any type.
#[test]
#[ignore = "needs Helm and kube-apiserver"]
fn trust_bundle_keeps_its_type() {
    let release = Release::install(Dapr(Baseline), ClientSide, &[]);
    let mut secret = release.get("secret/dapr-trust-bundle");
    secret["type"] = "example.com/ca".into();
    secret["metadata"]["resourceVersion"].take();
    release.kubectl(&["delete", "secret/dapr-trust-bundle"]);
    release.api.create("secret", &secret.to_string()).unwrap();
    release.upgrade(Trilby, &[]).unwrap();
}

#[test]
#[ignore = "needs Helm and kube-apiserver"]
fn both_charts_require_kubernetes_1_30() {
    render(&["--kube-version", "1.30.4-eks-1"]).unwrap();
    let old = ["--kube-version", "1.29.9"];
    for result in [render(&old), dashboard::render_with(&old)] {
        let error = format!("{:#}", result.unwrap_err());
        assert!(error.contains("requires kubeVersion"), "{error}");
    }
}
