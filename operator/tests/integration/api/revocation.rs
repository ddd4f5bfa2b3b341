//! Tests of requests that are in progress while the app loses its access to a secret.

use std::pin::pin;

use trilby_operator_core::rolling_restart::BATCH_DELAY;

use super::*;

fn with_key(key: &str) -> Value {
    json!({"metadata": [{"name": "a", "secretKeyRef": {"name": "redis", "key": key}}]})
}

#[rstest]
#[case::deleted(None, Code::Unavailable)]
#[case::out_of_scope(Some(json!({"spec": with_key("key"), "scopes": ["b"]})), Code::Unavailable)]
#[case::other_key(Some(json!({"spec": with_key("other")})), Code::Unavailable)]
#[case::still_in_scope(Some(json!({"spec": with_key("key"), "scopes": ["app"]})), Code::Ok)]
#[tokio::test(start_paused = true)]
async fn delayed_list_has_no_revoked_secret(#[case] changed: Option<Value>, #[case] code: Code) {
    let fixture = Fixture::new(json!([]));
    let kind = Kind::Component;
    fixture.add_with_secret("c", "redis");
    // Each response has 1 MiB, so that the unread ones use up the namespace's quota.
    let large = json!({"apiVersion": "dapr.io/v1alpha1", "kind": "Component", "spec": {"type": "a".repeat(1 << 20)}});
    fixture.add(kind, "large", large);
    let mut unread = Vec::new();
    for _ in 0..32 {
        let namespace = "shop".into();
        let request = request(Some(APP), 1, v1::ListComponentsRequest { namespace });
        unread.push(fixture.api.list_components(request).await.unwrap());
    }
    let mut delayed = pin!(fixture.components());
    assert!(timeout(Duration::from_secs(1), &mut delayed).await.is_err());

    match changed {
        Some(fields) => fixture.add(kind, "c", fields),
        None => fixture
            .stores
            .of(kind)
            .delete(&resource(kind, "c", json!({}))),
    }
    drop(unread);
    assert_eq!(
        delayed.await.err().map_or(Code::Ok, |status| status.code()),
        code
    );
    assert!(fixture.components().await.is_ok());
}

/// Returns a stream whose event for the resource `r` waits while the sidecar loads a Component.
async fn delayed_event(fixture: &Fixture, kind: Kind, spec: &Value) -> Events<Update> {
    let mut events = fixture.watch(kind, 1).await.unwrap();
    fixture.add(kind, "r", json!({"spec": spec}));
    // The replica must already wait for its turn, or the stream puts the change back afterward.
    assert!(is_quiet_for(&mut events, BATCH_DELAY / 4).await);
    fixture.add(Kind::Component, "c", written_now());
    assert!(is_quiet_for(&mut events, Duration::from_secs(5)).await);
    events
}

#[rstest]
#[tokio::test(start_paused = true)]
async fn delayed_event_restarts_the_sidecar_without_the_revoked_secret(
    #[values(false, true)] is_stopping: bool,
) {
    let fixture = Fixture::new(json!([]));
    let kind = Kind::HttpEndpoint;
    let spec = json!({"headers": secret_reference("redis")});
    let mut events = delayed_event(&fixture, kind, &spec).await;
    fixture.add(kind, "r", json!({"spec": {}}));
    if is_stopping {
        fixture.stopping.cancel();
    }
    assert_eq!(next(&mut events).await.1["spec"], spec);
}

#[tokio::test(start_paused = true)]
async fn delayed_event_has_no_secret_of_a_configuration_that_the_app_has_left() {
    let fixture = Fixture::new(json!([pod("shop", "p", "r")]));
    let spec = json!({"tracing": {"otel": {"headers": secret_reference("redis")}}});
    let mut events = delayed_event(&fixture, Kind::Configuration, &spec).await;
    *fixture.pods.lock().unwrap() = json!([pod("shop", "p", "other")]);
    // The operator caches a list of pods for a minute.
    tokio::time::sleep(Duration::from_mins(2)).await;
    assert_eq!(next(&mut events).await.1["spec"], spec);
}
