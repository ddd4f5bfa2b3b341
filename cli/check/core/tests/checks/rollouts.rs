//! Tests the findings about sidecar upgrades.

use rstest::rstest;
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::{POD, POLICY, image, policy_with_condition};

#[test]
fn sidecar_without_security_fixes_is_a_warning() {
    let mut cluster = Cluster::healthy();
    cluster.patch(POD, &image("daprd:1.18.2"));
    let first = cluster.report().findings.remove(0);
    assert_eq!(first.reason.name(), "SidecarVulnerable");
    assert!(
        first.message.contains("fixes of 1.18.12"),
        "{}",
        first.message
    );
}

#[test]
fn halted_rollout_is_reported_while_rollouts_are_enabled() {
    let mut cluster = Cluster::healthy();
    cluster.patch(
        "SidecarRollout dapr-system/dapr",
        &json!({"status": {"phase": "Halted"}}),
    );
    assert_eq!(cluster.report().findings, []);
    let controller =
        json!({"spec": {"selector": {"matchLabels": {"app": "dapr-sidecar-rollouts"}}}});
    cluster.patch("Deployment dapr-system/dapr-sidecar-rollouts", &controller);
    assert!(cluster.names().contains("SidecarRolloutHalted"));
}

#[rstest]
#[case::writable(image("daprd:1.18.9"), true)]
#[case::fixed(image("daprd:1.18.10"), false)]
#[case::new_pods_are_fixed(Value::Null, false)]
fn metadata_is_writable_only_in_older_sidecars(#[case] pod: Value, #[case] expected: bool) {
    let mut cluster = Cluster::healthy();
    cluster.patch(POD, &pod);
    assert!(!cluster.names().contains("MetadataWritable"));
    cluster.patch("NetworkPolicy shop/deny", &Value::Null);
    assert_eq!(cluster.names().contains("MetadataWritable"), expected);
}

#[rstest]
#[case::new_sidecar("daprd:1.19.2", "checkout")]
#[case::old_sidecar_is_out_of_scope("daprd:1.18.13", "other")]
fn access_condition_needs_new_sidecars_only_in_its_scope(#[case] daprd: &str, #[case] scope: &str) {
    let mut cluster = Cluster::healthy();
    cluster.patch(POD, &image(daprd));
    cluster.patch(POLICY, &policy_with_condition(scope));
    assert!(!cluster.names().contains("AccessConditionIgnored"));
}
