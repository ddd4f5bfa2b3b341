//! Tests keys that are restored from a backup, and attempts to pass off a token as restored.

use super::*;
use crate::SecretState;

const DAY: i64 = 86_400;

/// Returns the annotations and the Secret of a key that was issued a day ago, as a backup has them.
fn backup(instance_spec: &Value) -> (Value, Secret) {
    let mut registry = with_key(json!({}), instance_spec);
    registry.apply(WatchedKind::ApiKeys, &api_key("laptop", DAY, json!({})));
    let plan = &key_plans(&registry)[0];
    let (_, SecretState::Holds(digest)) = plan.secret(None, &[7; 32]) else {
        panic!("the key is not issued")
    };
    let mut secret = new_secret(plan);
    secret.metadata.owner_references = None;
    let annotations = plan.record(digest).unwrap()["metadata"]["annotations"].take();
    (annotations, secret)
}

/// Returns the plan for a key that was created with `annotations` and `spec`, `age` seconds ago.
fn restored(annotations: &Value, age: i64, spec: Value, instance_spec: &Value) -> KeyPlan {
    let mut registry = with_key(json!({}), instance_spec);
    let mut key = api_key("laptop", age, spec);
    key["metadata"]["uid"] = "new".into();
    key["metadata"]["annotations"] = annotations.clone();
    registry.apply(WatchedKind::ApiKeys, &key);
    key_plans(&registry).remove(0)
}

/// Returns the reason of the Event for a restore, and whether the key accepts the saved token.
fn issue(plan: &KeyPlan, existing: Option<&Secret>) -> (Reason, bool) {
    let (SecretStep::Apply(secret) | SecretStep::Create(secret), SecretState::Holds(digest)) =
        plan.secret(existing, &[8; 32])
    else {
        panic!("the Secret is not written")
    };
    assert_eq!(secret.metadata.owner_references.unwrap()[0].uid, "new");
    let is_kept = secret.data.unwrap()["DAPR_API_TOKEN"].0.ends_with(b"0707");
    (plan.restore_event(existing, digest).unwrap().0, is_kept)
}

#[test]
fn key_with_its_secret_keeps_its_token() {
    let (annotations, secret) = backup(&json!({}));
    let plan = restored(&annotations, 0, json!({}), &json!({}));
    assert_eq!(issue(&plan, Some(&secret)), (Reason::ApiKeyRestored, true));
}

#[test]
fn planted_or_revoked_token_is_replaced() {
    let (_, secret) = backup(&json!({}));
    let plan = restored(&json!({}), 0, json!({}), &json!({}));
    assert_eq!(
        issue(&plan, Some(&secret)),
        (Reason::ApiKeyTokenReplaced, false)
    );
}

#[test]
fn token_of_another_namespace_is_replaced() {
    let (annotations, secret) = backup(&json!({}));
    let mut plan = restored(&annotations, 0, json!({}), &json!({}));
    plan.key.metadata.namespace = Some("copy".to_owned());
    assert_eq!(
        issue(&plan, Some(&secret)),
        (Reason::ApiKeyTokenReplaced, false)
    );
}

#[test]
fn key_waits_for_its_secret_before_it_gets_a_new_token() {
    let (annotations, _) = backup(&json!({}));
    let waiting = status(&restored(&annotations, 119, json!({}), &json!({})));
    assert_eq!(waiting.digest, None);
    let plan = restored(&annotations, 120, json!({}), &json!({}));
    assert_eq!(issue(&plan, None), (Reason::ApiKeyTokenReplaced, false));
}

#[test]
fn expired_key_stays_expired() {
    let (annotations, _) = backup(&json!({}));
    let plan = restored(&annotations, 0, json!({"expiresAfter": "1h"}), &json!({}));
    assert!(!plan.has_secret());
    assert_eq!(reason(&status(&plan), READY), "ApiKeyExpired");
}

#[test]
fn key_is_withheld_until_its_configuration_applies_again() {
    let strict = json!({"annotations": {"dapr.io/config": "strict"}});
    let (annotations, secret) = backup(&strict);
    let plan = restored(&annotations, 0, json!({}), &json!({}));
    assert!(!plan.has_secret());
    assert_eq!(reason(&status(&plan), READY), "ConfigurationLost");
    let plan = restored(&annotations, 0, json!({}), &strict);
    assert_eq!(issue(&plan, Some(&secret)), (Reason::ApiKeyRestored, true));
}

/// Returns the instance of an app with a key and a restricted workload, as a backup has it.
fn saved_instance() -> SharedInstance {
    let mut registry = with_key(json!({}), &json!({}));
    let annotations = json!({"trilby.dev/mode": "shared-deployment", "dapr.io/config": "strict"});
    registry.apply_workload(workload(BoundKind::Deployment, "web", 5, &annotations));
    let mut instance = managed(&json!({}));
    instance.metadata.annotations = serde_json::from_value(annotated(&registry).unwrap()).unwrap();
    instance
}

/// Returns the annotations with which the instance is patched.
fn annotated(registry: &Registry) -> Option<Value> {
    let mut actions = decide(registry).actions.into_iter();
    actions.find_map(|action| match action {
        Action::Annotate { mut patch, .. } => Some(patch["metadata"]["annotations"].take()),
        _ => None,
    })
}

#[test]
fn restored_instance_restricts_a_new_key() {
    let mut registry = registry();
    registry.apply_instance(saved_instance());
    assert_eq!(annotated(&registry), None, "the record must await the keys");
    registry.apply(WatchedKind::ApiKeys, &api_key("new", 0, json!({})));
    assert_eq!(planned(decide(&registry)).configuration(), Some("strict"));
}

#[test]
fn record_is_removed_when_the_workload_drops_its_configuration() {
    let mut registry = registry();
    registry.apply_instance(saved_instance());
    registry.apply_workload(shared("web", 5));
    let removal = json!({"trilby.dev/workload-configuration": null});
    assert_eq!(annotated(&registry), Some(removal));
}
