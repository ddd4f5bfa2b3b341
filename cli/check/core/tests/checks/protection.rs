//! Tests the findings that need a sidecar's log or the keys of a Secret.

use rstest::rstest;
use serde_json::json;
use trilby_check_core::{ObjectKey, PodResponse, check};

use crate::cluster::{Cluster, names};
use crate::{APP, OPERATOR, POD, annotation, daprd};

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
    facts.record_secret(secret, Ok(Some([(key.to_owned(), b"00".into())].into())));
    let found = names(&check("c", &facts, &[]));
    assert_eq!(found.contains("SecretKeyNotFound"), is_found, "{found:?}");
}

fn before_migration() -> Cluster {
    let mut cluster = Cluster::healthy();
    let version = json!({"metadata": {"labels": {"app.kubernetes.io/version": "1.18.2"}}});
    cluster.patch(OPERATOR, &version);
    cluster
}

#[rstest]
#[case("made-up", false)]
#[case("", true)]
#[case("\n", true)]
fn finds_an_empty_token_before_a_migration(#[case] token: &str, #[case] is_found: bool) {
    let is_token = |secret: &ObjectKey| &*secret.name == "token";
    let with_trilby = Cluster::healthy().facts().unchecked_secrets();
    assert!(!with_trilby.iter().any(is_token));
    let mut facts = before_migration().facts();
    let secret = facts.unchecked_secrets().into_iter().find(is_token);
    let data = [("token".to_owned(), token.into())].into();
    facts.record_secret(secret.unwrap(), Ok(Some(data)));
    let found = names(&check("c", &facts, &[]));
    assert_eq!(found.contains("ProtectionIneffective"), is_found);
}

#[rstest]
#[case::http(before_migration(), "http", true)]
#[case::grpc(before_migration(), "grpc", false)]
#[case::with_trilby(Cluster::healthy(), "http", false)]
fn finds_a_denial_that_daprd_skips(
    #[case] mut cluster: Cluster,
    #[case] protocol: &str,
    #[case] is_found: bool,
) {
    let policy = json!({
        "appId": "cart", "namespace": "shop", "trustDomain": "public", "defaultAction": "allow",
        "operations": [{"name": "/admin", "action": "deny"}],
    });
    let patch = json!({"spec": {"accessControl": {"policies": [policy]}}});
    cluster.patch("Configuration shop/strict", &patch);
    cluster.patch(APP, &annotation("app-protocol", protocol));
    assert_eq!(cluster.names().contains("ProtectionIneffective"), is_found);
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
