//! Tests the findings that need a sidecar's log or the keys of a Secret.

use rstest::rstest;
use serde_json::json;
use trilby_check_core::{PodResponse, check};

use crate::cluster::{Cluster, names};
use crate::{APP, POD, annotation, daprd};

fn with_encrypted_store() -> Cluster {
    let mut cluster = Cluster::healthy();
    let key =
        json!({"name": "primaryEncryptionKey", "secretKeyRef": {"name": "keys", "key": "primary"}});
    let store = json!({
        "apiVersion": "dapr.io/v1alpha1", "kind": "Component", "scopes": ["checkout"],
        "metadata": {"name": "cards", "namespace": "shop"},
        "spec": {"type": "state.redis", "version": "v1", "metadata": [key]},
    });
    cluster.add(&store.to_string());
    cluster
}

#[rstest]
#[case("primary", false)]
#[case("other", true)]
fn finds_a_missing_encryption_key_without_an_operator(#[case] key: &str, #[case] is_found: bool) {
    let mut facts = with_encrypted_store().facts();
    let mut secrets = facts.unchecked_secrets().into_iter();
    let secret = secrets.find(|secret| &*secret.name == "keys").unwrap();
    facts.record_secret(secret, Ok(Some(vec![key.to_owned()])));
    let found = names(&check("c", &facts, &[]));
    assert_eq!(found.contains("SecretKeyNotFound"), is_found, "{found:?}");
}

#[test]
fn finds_an_app_whose_daprd_ignores_encryption_keys() {
    let mut cluster = with_encrypted_store();
    assert!(!cluster.names().contains("ProtectionIneffective"));
    cluster.patch(APP, &annotation("disable-builtin-k8s-secret-store", "true"));
    assert!(cluster.names().contains("ProtectionIneffective"));
}

#[rstest]
#[case(
    Ok("2026-05-31T00:00:00Z level=fatal msg=\"no such host\"\n"),
    ": no such host"
)]
#[case(Err("forbidden"), "(exit code 1); failed to read the log: forbidden")]
fn takes_the_cause_of_a_crash_from_the_log(#[case] log: Result<&str, &str>, #[case] end: &str) {
    let mut cluster = Cluster::healthy();
    let status = json!({"restartCount": 4, "state": {"waiting": {"reason": "CrashLoopBackOff"}},
        "lastState": {"terminated": {"exitCode": 1}}});
    cluster.patch(POD, &daprd(&status));
    let mut facts = cluster.facts();
    let [request] = facts.crash_logs().try_into().unwrap();
    let text = log.map(str::to_owned).map_err(str::to_owned);
    facts.record_crash_log(&PodResponse { request, text });
    assert_eq!(facts.crash_logs(), []);
    let message = &check("c", &facts, &[]).findings[0].message;
    assert!(message.ends_with(end), "{message}");
}
