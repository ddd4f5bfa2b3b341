use http::{HeaderMap, HeaderName, HeaderValue};
use rstest::rstest;
use trilby_proxy_core::{
    actors::Turn,
    hold_queue::CallKind,
    route::{ApiCall, AppCall, Route, api_call, app_call},
};

const HEALTH: Option<&str> = Some("/healthz");

fn header(name: &'static str) -> HeaderMap {
    HeaderMap::from_iter([(HeaderName::from_static(name), HeaderValue::from_static("1"))])
}

#[rstest]
#[case::event("POST", "/orders", AppCall::Event)]
#[case::subscriptions("GET", "/dapr/subscribe", AppCall::Startup(Route::Once))]
#[case::config("GET", "/dapr/config", AppCall::Startup(Route::Once))]
#[case::posted_config("POST", "/dapr/config", AppCall::Event)]
#[case::topics(
    "POST",
    "/dapr.proto.runtime.v1.AppCallback/ListTopicSubscriptions",
    AppCall::Startup(Route::Once)
)]
#[case::bindings(
    "POST",
    "/dapr.proto.runtime.v1.AppCallback/ListInputBindings",
    AppCall::Startup(Route::Once)
)]
#[case::grpc(
    "POST",
    "/dapr.proto.runtime.v1.AppCallback/OnTopicEvent",
    AppCall::Event
)]
#[case::binding_query("OPTIONS", "/cron", AppCall::Startup(Route::Any))]
#[case::grpc_invocation(
    "POST",
    "/dapr.proto.runtime.v1.AppCallback/OnInvoke",
    AppCall::Other(Route::Any)
)]
#[case::health("GET", "/healthz", AppCall::Health)]
#[case::grpc_health(
    "POST",
    "/dapr.proto.runtime.v1.AppCallbackHealthCheck/HealthCheck",
    AppCall::Health
)]
#[case::no_actor("GET", "/actors/Counter/1", AppCall::Other(Route::Any))]
#[case::no_id("DELETE", "/actors/Counter", AppCall::Other(Route::Any))]
#[case::empty_id("DELETE", "/actors/Counter/", AppCall::Other(Route::Any))]
fn classifies_requests_from_daprd(
    #[case] method: &str,
    #[case] path: &str,
    #[case] expected: AppCall<'_>,
) {
    assert_eq!(app_call(method, path, &HeaderMap::new(), HEALTH), expected);
}

#[rstest]
fn invocation_is_neither_an_event_nor_a_startup_request(
    #[values("dapr-caller-app-id", "trilby-invoked")] name: &'static str,
    #[values("POST", "OPTIONS")] method: &str,
) {
    let call = app_call(method, "/orders", &header(name), HEALTH);
    assert_eq!(call, AppCall::Other(Route::Any));
}

/// A [`Route::Once`] request is exempt from the limit on held calls.
#[rstest]
fn invocation_cannot_pose_as_a_request_that_is_sent_once(
    #[values("/dapr/subscribe", "/dapr/config")] path: &str,
) {
    let call = app_call("GET", path, &header("dapr-caller-app-id"), HEALTH);
    assert_eq!(call, AppCall::Other(Route::Any));
}

#[rstest]
#[case::reminder("remind/tick", HeaderMap::new(), CallKind::Event)]
#[case::method("reminder", HeaderMap::new(), CallKind::Request)]
#[case::invocation("remind/tick", header("dapr-caller-app-id"), CallKind::Request)]
fn only_a_reminder_waits_like_an_event(
    #[case] method: &str,
    #[case] headers: HeaderMap,
    #[case] expected: CallKind,
) {
    let path = format!("/actors/Counter/1/method/{method}");
    let AppCall::Other(route) = app_call("PUT", &path, &headers, HEALTH) else {
        panic!("{path} is not an actor call");
    };
    assert_eq!(route.call_kind(), expected);
}

#[test]
fn forwards_health_checks_unless_proxy_handles_them() {
    assert_eq!(
        app_call("GET", "/healthz", &HeaderMap::new(), None),
        AppCall::Other(Route::Any)
    );
}

#[rstest]
#[case::call("PUT", "/actors/Counter/1/method/add", false, "Counter/1", Turn::New)]
#[case::chain(
    "PUT",
    "/actors/Counter/1/method/add",
    true,
    "Counter/1",
    Turn::Reentrant
)]
#[case::timer(
    "PUT",
    "/actors/Counter/1/method/timer/tick",
    false,
    "Counter/1",
    Turn::New
)]
#[case::reminder(
    "PUT",
    "/actors/Counter/1/method/remind/method/x",
    false,
    "Counter/1",
    Turn::New
)]
#[case::slash(
    "PUT",
    "/actors/Counter/a/b/method/add",
    false,
    "Counter/a/b",
    Turn::New
)]
#[case::id_is_method(
    "PUT",
    "/actors/Counter/method/method/add",
    false,
    "Counter/method",
    Turn::New
)]
#[case::deactivation("DELETE", "/actors/Counter/1", false, "Counter/1", Turn::Deactivation)]
fn parses_actor_calls(
    #[case] method: &str,
    #[case] path: &str,
    #[case] reentrant: bool,
    #[case] actor: &str,
    #[case] turn: Turn,
) {
    let headers = if reentrant {
        header("dapr-reentrancy-id")
    } else {
        HeaderMap::new()
    };
    let AppCall::Other(Route::Actor(call)) = app_call(method, path, &headers, HEALTH) else {
        panic!("{path} is not an actor call");
    };
    assert_eq!((call.path, call.turn), (actor, turn));
    assert_eq!(call.deactivation(), format!("/actors/{actor}"));
}

#[rstest]
#[case::grpc("POST", "/dapr.proto.runtime.v1.Dapr/Shutdown", ApiCall::Shutdown)]
#[case::http("POST", "/v1.0/shutdown", ApiCall::Shutdown)]
#[case::slashes("POST", "//v1.0//shutdown/", ApiCall::Shutdown)]
#[case::dots("POST", "/v1.0/x/.././shutdown", ApiCall::Shutdown)]
#[case::escaped("POST", "/v1.0/%73hutdown", ApiCall::Shutdown)]
#[case::another("GET", "/v1.0/shutdown", ApiCall::Call)]
#[case::method("POST", "/v1.0/invoke/a/method/v1.0/shutdown", ApiCall::Call)]
#[case::health("GET", "/v1.0/healthz", ApiCall::Health)]
#[case::outbound("GET", "/v1.0/healthz/outbound/", ApiCall::Health)]
#[case::posted_health("POST", "/v1.0/healthz", ApiCall::Call)]
#[case::hidden("GET", "/v1.0/healthz/../state/a/b", ApiCall::Call)]
#[case::state("GET", "/v1.0/state/a/b", ApiCall::Call)]
fn classifies_requests_from_apps(
    #[case] method: &str,
    #[case] path: &str,
    #[case] expected: ApiCall,
) {
    assert_eq!(api_call(method, path), expected);
}
