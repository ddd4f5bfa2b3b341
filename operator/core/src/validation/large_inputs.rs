//! Validates resources near the size limit of the API server. Work that grows with the product of
//! two inputs exceeds the timeout of the test runner.

use super::*;
use crate::fixtures::{component_with, no_sharing};

/// Returns the warnings for `object`, in a namespace whose Component `a` has the fields `existing`.
fn warnings(kind: &str, mut object: Value, existing: &Value) -> Vec<String> {
    object["metadata"] = json!({"name": "b", "namespace": "default"});
    let request = json!({"kind": {"group": "dapr.io", "kind": kind}, "object": object});
    let components = |_: &str| vec![Arc::new(component_with("a", existing))];
    let mut review = respond(json!({"request": request}), &no_sharing(), components).unwrap();
    serde_json::from_value(review["response"]["warnings"].take()).unwrap()
}

fn scopes(prefix: &str) -> Vec<String> {
    let numbers = 0..150_000;
    numbers.map(|number| format!("{prefix}{number}")).collect()
}

#[test]
fn long_component_type_gets_a_warning() {
    let component = json!({"spec": {"type": format!("state.{}", "a".repeat(1 << 20))}});
    assert!(warnings("Component", component, &json!({}))[0].starts_with("spec.type"));
}

#[test]
fn actor_stores_with_many_different_scopes_do_not_conflict() {
    let metadata = json!([{"name": "actorStateStore", "value": "true"}]);
    let spec = json!({"type": "state.redis", "metadata": metadata});
    let store = |prefix| json!({"spec": spec, "scopes": scopes(prefix)});
    assert!(warnings("Component", store("x"), &store("y")).is_empty());
}

#[test]
fn subscription_finds_its_pubsub_with_many_scopes() {
    let spec = json!({"pubsubname": "a", "topic": "orders", "route": "/orders"});
    let subscription = json!({"spec": spec, "scopes": scopes("x")});
    let pubsub = json!({"scopes": scopes("x")});
    assert!(warnings("Subscription", subscription, &pubsub).is_empty());
}

#[test]
fn many_handlers_find_a_large_component() {
    let handlers = vec![json!({"name": "a", "type": "middleware.http.bearer"}); 30_000];
    let configuration = json!({"spec": {"httpPipeline": {"handlers": handlers}}});
    let component = json!({"spec": {"type": "middleware.http.bearer"}, "scopes": scopes("x")});
    assert!(warnings("Configuration", configuration, &component).is_empty());
}
