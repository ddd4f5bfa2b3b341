//! Tests the findings about API keys and connected clients.

use rstest::rstest;
use serde_json::{Value, json};

use crate::cluster::Cluster;

const KEY: &str = "ApiKey shop/laptop";

/// Returns the findings for a ready key that is 100 hours old, after `patch` is applied to it.
fn findings(patch: &Value) -> Vec<&'static str> {
    let mut cluster = Cluster::healthy();
    let created = cluster.facts().time() - jiff::SignedDuration::from_hours(100);
    let key = json!({
        "metadata": {"creationTimestamp": created.to_string()},
        "spec": {"appId": "orders"},
        "status": {"conditions": []},
    });
    cluster.patch(KEY, &key);
    cluster.patch(KEY, patch);
    let findings = cluster.report().findings.into_iter();
    findings.map(|finding| finding.reason.name()).collect()
}

fn failed(type_: &str, reason: &str, since: &str) -> Value {
    json!({"status": {"conditions": [{
        "type": type_, "status": "False", "reason": reason, "message": "", "lastTransitionTime": since,
    }]}})
}

const LONG_AGO: &str = "2000-01-01T00:00:00Z";
const JUST_NOW: &str = "2999-01-01T00:00:00Z";

#[rstest]
#[case(json!({}), &[])]
#[case(json!({"spec": {"expiresAfter": "110h"}}), &["ApiKeyExpiring"])]
#[case(json!({"spec": {"expiresAfter": "90h", "allow": ["Urls"]}}), &["ApiKeyExpired"])]
#[case(json!({"spec": {"expiresAfter": "never"}}), &["ApiKeyNeverExpires"])]
#[case(json!({"spec": {"allow": ["Urls"]}}), &["ApiKeyUnrestricted"])]
#[case(json!({"status": null}), &["ApiKeyNotReady"])]
#[case(json!({"status": {"observedGeneration": -1}}), &["ApiKeyNotReady"])]
#[case(failed("Ready", "Starting", JUST_NOW), &[])]
#[case(failed("Ready", "Starting", LONG_AGO), &["ApiKeyNotReady"])]
#[case(failed("Exposed", "HostnameTaken", JUST_NOW), &["ApiKeyNotExposed"])]
#[case(failed("CanReceive", "FixedHost", JUST_NOW), &["ApiKeyCannotReceive"])]
fn reports_key(#[case] patch: Value, #[case] expected: &[&str]) {
    assert_eq!(findings(&patch), expected);
}

#[rstest]
#[case(false, "ClientConnected")]
#[case(true, "ClientReplacesPods")]
fn reports_connected_client(#[case] replaces: bool, #[case] expected: &str) {
    let mut cluster = Cluster::healthy();
    let client = json!({"name": "desk", "key": "laptop", "ready": true, "replacesPods": replaces});
    let status = json!({"clients": [client], "boundWorkloads": ["Deployment/orders"]});
    cluster.patch("SharedInstance shop/orders", &json!({"status": status}));
    let first = cluster.report().findings.remove(0);
    assert_eq!(first.reason.name(), expected);
    assert_eq!(first.message, "desk is connected with API key laptop");
}
