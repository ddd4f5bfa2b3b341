//! A sidecar that crashes is one finding, with the remedy for its cause.

use rstest::rstest;
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::{BROKER, POD, daprd};

/// A status of daprd after it failed with these words.
fn crashed(message: &str) -> Value {
    daprd(
        &json!({"restartCount": 4, "state": {"waiting": {"reason": "CrashLoopBackOff"}},
        "lastState": {"terminated": {"exitCode": 1, "message": message, "finishedAt": "2026-05-31T00:00:00Z"}}}),
    )
}

#[test]
fn a_crash_with_a_known_cause_is_told_by_that() {
    let mut cluster = Cluster::sound();
    cluster.patch(POD, &crashed("failed to get configuration"));
    cluster.patch("Configuration shop/strict", &Value::Null);
    assert_eq!(cluster.names(), ["ConfigurationNotFound"].into());
}

#[rstest]
#[case("2026-05-30T00:00:00Z", "edit component/broker")]
#[case("2026-05-31T00:00:09Z", "rollout restart deployment/checkout")]
fn a_component_is_to_be_edited_unless_it_was(#[case] written: &str, #[case] remedy: &str) {
    let mut cluster = Cluster::sound();
    let error = "[INIT_COMPONENT_FAILURE]: error for broker (pubsub.redis/v1): ";
    cluster.patch(POD, &crashed(&format!("{error}{error}no such host")));
    cluster.patch(
        BROKER,
        &json!({"metadata": {"managedFields": [{"time": written}]}}),
    );
    let [finding]: [_; 1] = cluster.report().findings.try_into().unwrap();
    assert_eq!(
        finding.message,
        "1 of 1 pods: error for broker (pubsub.redis/v1): no such host"
    );
    assert!(finding.remedy.contains(remedy), "{}", finding.remedy);
}
