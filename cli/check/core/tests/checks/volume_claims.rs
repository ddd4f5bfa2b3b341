//! Tests the findings about volume claim templates that an upgrade would change.

use rstest::rstest;
use serde_json::{Value, json};
use trilby_check_core::{Finding, check};
use trilby_diagnostics::{
    Reason,
    Severity::{self, Critical, Warning},
};

use crate::{PLACEMENT, SCHEDULER, cluster::Cluster};

const TRILBY: &str = "1.18.12-trilby.2";
const DAPR: &str = "1.18.12";

/// Returns a cluster whose scheduler requests 1Gi of the class `fast`.
fn cluster(is_release: bool) -> Cluster {
    let mut cluster = Cluster::healthy();
    let claim = json!({"storageClassName": "fast", "resources": {"requests": {"storage": "1Gi"}}});
    let spec = json!({"volumeClaimTemplates": [{"spec": claim}]});
    cluster.patch(SCHEDULER, &json!({"spec": spec}));
    if is_release {
        let release = json!({"metadata": {"annotations": {"meta.helm.sh/release-name": "dapr"}}});
        cluster.patch(SCHEDULER, &release);
        cluster.patch(PLACEMENT, &release);
    }
    cluster
}

fn finding(cluster: &Cluster, version: &str, values: Value, name: &str) -> Option<Finding> {
    let mut facts = cluster.facts();
    facts.set_target(version.to_owned(), values);
    let mut findings = check("c", &facts, &[]).findings.into_iter();
    findings
        .find(|finding| finding.reason == Reason::VolumeClaimsDiffer && finding.object.name == name)
}

fn scheduler_finding(is_release: bool, version: &str, storage: &Value) -> Option<Finding> {
    let values = json!({"dapr_scheduler": {"cluster": storage}});
    finding(
        &cluster(is_release),
        version,
        values,
        "dapr-scheduler-server",
    )
}

#[rstest]
#[case::same(true, TRILBY, json!({"storageSize": "1Gi", "storageClassName": "fast"}), None)]
#[case::defaults(true, TRILBY, json!({}), Some(Warning))]
#[case::defaults_without_helm(false, TRILBY, json!({}), Some(Critical))]
#[case::other_class(true, TRILBY, json!({"storageSize": "1Gi", "storageClassName": "slow"}), Some(Critical))]
#[case::in_memory(true, TRILBY, json!({"inMemoryStorage": true}), Some(Critical))]
#[case::dapr_keeps_the_size(true, DAPR, json!({"storageClassName": "fast"}), Some(Warning))]
#[case::dapr_drops_the_class(true, DAPR, json!({"storageSize": "1Gi"}), Some(Critical))]
fn scheduler_difference_is_critical_unless_the_chart_keeps_the_template(
    #[case] is_release: bool,
    #[case] version: &str,
    #[case] storage: Value,
    #[case] expected: Option<Severity>,
) {
    let finding = scheduler_finding(is_release, version, &storage);
    assert_eq!(finding.map(|finding| finding.severity), expected);
}

/// The PVCs can be larger than the template, so the message must not state their size.
#[test]
fn message_attributes_the_size_to_the_stateful_set() {
    let storage = json!({"storageSize": "8Gi", "storageClassName": "fast"});
    assert_eq!(
        scheduler_finding(true, TRILBY, &storage).unwrap().message,
        "the StatefulSet has storageSize \"1Gi\", but the new values have \"8Gi\". Helm keeps the \
         existing volume claim template"
    );
}

#[rstest]
#[case::kept(true, true, TRILBY, false, false)]
#[case::removed_without_helm(true, false, TRILBY, false, true)]
#[case::still_requested_by_dapr(true, true, DAPR, false, false)]
#[case::removed_by_dapr(true, true, DAPR, true, true)]
#[case::added_by_dapr(false, true, DAPR, false, true)]
#[case::never_requested(false, true, DAPR, true, false)]
fn placement_is_reported_if_its_volumes_would_change(
    #[case] has_volumes: bool,
    #[case] is_release: bool,
    #[case] version: &str,
    #[case] in_memory: bool,
    #[case] is_reported: bool,
) {
    let mut cluster = cluster(is_release);
    if has_volumes {
        cluster.patch(PLACEMENT, &json!({"spec": {"volumeClaimTemplates": [{}]}}));
    }
    let values = json!({
        "global": {"ha": {"enabled": true}},
        "dapr_placement": {"cluster": {"forceInMemoryLog": in_memory}},
    });
    let finding = finding(&cluster, version, values, "dapr-placement-server");
    assert_eq!(finding.is_some(), is_reported);
}
