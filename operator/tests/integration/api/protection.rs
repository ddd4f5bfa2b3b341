//! Tests that sidecars keep the middleware that checks their requests.

use super::*;

const BEARER: &str = "middleware.http.bearer";
const QUIET: Duration = Duration::from_mins(2);

fn pipeline() -> Value {
    json!({"spec": {"httpPipeline": {"handlers": [{"name": "login", "type": BEARER}]}}})
}

fn secured() -> Fixture {
    let fixture = Fixture::new(json!([pod("shop", "p", "secure")]));
    fixture.add(Kind::Configuration, "secure", pipeline());
    fixture.add(
        Kind::Component,
        "login",
        json!({"spec": {"type": BEARER, "ignoreErrors": true}}),
    );
    fixture
}

#[tokio::test]
async fn errors_of_a_guard_in_use_are_not_ignored() {
    let components = secured().components().await.unwrap();
    assert_eq!(components[0]["spec"]["ignoreErrors"], false);
}

#[rstest]
#[case::out_of_scope(json!({"spec": {"type": BEARER}, "scopes": ["other"]}))]
#[case::other_type(json!({"spec": {"type": "middleware.http.uppercase"}}))]
#[tokio::test(start_paused = true)]
async fn change_that_removes_a_guard_reaches_no_sidecar(#[case] changed: Value) {
    let fixture = secured();
    let mut events = fixture.watch(Kind::Component, 1).await.unwrap();
    fixture.add(Kind::Component, "login", changed);
    assert!(is_quiet_for(&mut events, QUIET).await);
    assert_eq!(fixture.withheld(Kind::Component).await, ["secure"]);
    assert!(is_quiet_for(&mut events, QUIET).await);
    assert_eq!(
        fixture.components().await.unwrap_err().code(),
        Code::Unavailable
    );
    assert_eq!(
        fixture.configuration("secure").await.unwrap_err().code(),
        Code::Unavailable
    );
}

/// The stream opens after the change, as it does on a new operator.
#[tokio::test(start_paused = true)]
async fn configuration_waits_for_its_guard() {
    let fixture = Fixture::new(json!([pod("shop", "p", "secure")]));
    fixture.add(Kind::Configuration, "secure", pipeline());
    let mut events = fixture.watch(Kind::Configuration, 1).await.unwrap();
    assert!(is_quiet_for(&mut events, QUIET).await);
    fixture.add(Kind::Component, "login", json!({"spec": {"type": BEARER}}));
    assert_eq!(next(&mut events).await.1["metadata"]["name"], "secure");
}

#[tokio::test]
async fn sidecar_does_not_start_with_a_denial_that_has_no_effect() {
    let fixture = Fixture::new(json!([pod("shop", "p", "secure")]));
    let spec =
        json!({"api": {"denied": [{"protocol": "grpc", "name": "secret", "version": "v1"}]}});
    fixture.add(Kind::Configuration, "secure", json!({"spec": spec}));
    let refusal = fixture.configuration("secure").await.unwrap_err();
    assert!(
        refusal.message().contains("spec.api.denied[0].name"),
        "{refusal}"
    );
}
