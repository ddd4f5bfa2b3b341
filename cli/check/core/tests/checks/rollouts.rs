//! Tests the findings about sidecar upgrades.

use serde_json::json;

use crate::cluster::Cluster;
use crate::{POD, image};

#[test]
fn sidecar_without_security_fixes_is_a_warning() {
    let mut cluster = Cluster::healthy();
    cluster.patch(POD, &image("daprd:1.18.2"));
    let first = cluster.report().findings.remove(0);
    assert_eq!(first.reason.name(), "SidecarVulnerable");
    assert!(
        first.message.contains("fixes of 1.18.8"),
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
