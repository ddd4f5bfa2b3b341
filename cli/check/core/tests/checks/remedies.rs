//! Tests that a crashing sidecar produces one finding, with a remedy for the cause.

use rstest::rstest;
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::{BROKER, POD, daprd};

/// Returns a patch that marks daprd as crashed with this termination message.
fn crashed(message: &str) -> Value {
    daprd(
        &json!({"restartCount": 4, "state": {"waiting": {"reason": "CrashLoopBackOff"}},
        "lastState": {"terminated": {"exitCode": 1, "message": message, "finishedAt": "2026-05-31T00:00:00Z"}}}),
    )
}

#[test]
fn crash_with_known_cause_reports_only_the_cause() {
    let mut cluster = Cluster::healthy();
    cluster.patch(POD, &crashed("failed to get configuration"));
    cluster.patch("Configuration shop/strict", &Value::Null);
    assert_eq!(cluster.names(), ["ConfigurationNotFound"].into());
}

#[rstest]
#[case("2026-05-30T00:00:00Z", "edit component/broker")]
#[case("2026-05-31T00:00:09Z", "rollout restart deployment/checkout")]
fn suggests_editing_component_unless_changed_since_crash(
    #[case] written: &str,
    #[case] remedy: &str,
) {
    let mut cluster = Cluster::healthy();
    let error = "[INIT_COMPONENT_FAILURE]: error for broker (pubsub.redis/v1): ";
    cluster.patch(POD, &crashed(&format!("{error}{error}no such host")));
    cluster.patch(
        BROKER,
        &json!({"metadata": {"managedFields": [{"time": written}]}}),
    );
    let [finding]: [_; 1] = cluster.report().findings.try_into().unwrap();
    assert_eq!(
        finding.message,
        "1 of 1 pods affected: error for broker (pubsub.redis/v1): no such host"
    );
    assert!(finding.remedy.contains(remedy), "{}", finding.remedy);
}
