//! Tests that the debug log explains why a sidecar does not get a resource.

use trilby_runtime::CapturedLog;

use super::*;

/// Asserts that a line with `message` is about the resource `name`, and has `text` in `field`.
#[track_caller]
fn assert_logged(log: &CapturedLog, message: &str, name: &str, field: &str, text: &str) {
    let is_match = |line: &Value| line["name"] == name && line[field].to_string().contains(text);
    assert!(log.find_all(message).iter().any(is_match), "{}", log.text());
}

fn add_faulty_components(fixture: &Fixture) {
    fixture.add(Kind::Component, "scoped", json!({"scopes": ["other"]}));
    fixture.add_with_secret("unresolved", "absent");
    fixture.add_with_secret("working", "redis");
}

#[rstest]
#[case::list(false, "listed resource")]
#[case::stream(true, "sent resource")]
#[tokio::test(start_paused = true)]
async fn explains_each_component(#[case] is_streamed: bool, #[case] sent: &str) {
    let log = CapturedLog::start();
    let fixture = Fixture::new(json!([]));
    let mut events = fixture.watch(Kind::Component, 1).await.unwrap();
    add_faulty_components(&fixture);
    if is_streamed {
        next(&mut events).await;
    } else {
        fixture.components().await.unwrap();
    }

    assert_logged(&log, "skipped resource", "scoped", "scopes", "other");
    assert_logged(&log, "skipped resource", "unresolved", "reason", "absent");
    assert_logged(&log, sent, "working", "app_id", "app");
    assert_logged(&log, "observed resource", "working", "namespace", "shop");
    for secret in ["super", "c3VwZXI"] {
        assert!(!log.text().contains(secret), "{}", log.text());
    }
}

#[tokio::test(start_paused = true)]
async fn names_the_component_whose_secret_is_forbidden() {
    let log = CapturedLog::start();
    let fixture = Fixture::new(json!([]));
    fixture.add_with_secret("store", "private");
    tokio::time::sleep(FORBIDDEN_TIME * 2).await;
    fixture.withheld(Kind::Component).await;
    fixture.components().await.unwrap_err();

    assert_logged(&log, "withheld resource", "store", "reason", "not allowed");
    assert_logged(
        &log,
        "failed to list resource",
        "store",
        "reason",
        "not allowed",
    );
}

#[tokio::test(start_paused = true)]
async fn reports_invalid_fields_and_missing_keys_without_values() {
    let log = CapturedLog::start();
    let fixture = Fixture::new(json!([]));
    let metadata = json!([
        {"name": "password", "value": "hunter2"},
        {"name": "user", "secretKeyRef": {"name": "redis", "key": "typo"}},
    ]);
    let spec = json!({"type": "stat.redis", "metadata": metadata});
    fixture.add(Kind::Component, "store", json!({"spec": spec}));
    fixture.components().await.unwrap();

    assert_logged(&log, "invalid field", "store", "field", "spec.type");
    assert_logged(&log, "missing Secret key", "store", "key", "typo");
    assert!(!log.text().contains("hunter2"), "{}", log.text());
}

#[tokio::test(start_paused = true)]
async fn shows_a_stream_that_lags_and_closes() {
    let log = CapturedLog::start();
    let fixture = Fixture::new(json!([]));
    let events = fixture.watch(Kind::Component, 1).await.unwrap();
    add_faulty_components(&fixture);
    drop(events);

    assert_logged(&log, "queued resource", "working", "pending", "3");
    for message in ["opened update stream", "closed update stream"] {
        assert_eq!(log.find(message).unwrap()["peer"], "10.0.0.1:1");
    }
}

#[tokio::test(start_paused = true)]
async fn explains_the_wait_for_a_canary() {
    let log = CapturedLog::start();
    let fixture = Fixture::new(ready_replicas()).with_canaries();
    let mut second = fixture.watch(Kind::Component, 1).await.unwrap();
    fixture.add(Kind::Component, "store", written_now());
    assert!(is_quiet_for(&mut second, Duration::from_secs(1)).await);

    assert_logged(&log, "delayed resource", "store", "reason", "canary");
}

#[tokio::test(start_paused = true)]
async fn explains_the_wait_for_a_restart() {
    let log = CapturedLog::start();
    let fixture = Fixture::new(json!([]));
    let _streams = fixture.restart_first(Store::apply).await;

    assert_logged(&log, "delayed resource", "r", "reason", "one at a time");
}
