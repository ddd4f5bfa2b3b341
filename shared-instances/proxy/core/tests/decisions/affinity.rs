use http::HeaderMap;
use rstest::rstest;
use trilby_proxy_core::{
    affinity::{self, Actor},
    api::table::Affinity,
    route::{AppCall, Route, app_call},
};

#[rstest]
#[case("POST", "/v1.0/state/store", Affinity::Any)]
#[case("PUT", "/v1.0/actors/cart/1/method/add", Affinity::Any)]
#[case("PUT", "/v1.0/actors/cart/1/state", Affinity::ActiveActor)]
#[case("DELETE", "/v1.0/actors/cart/1/timers/tick", Affinity::ActorHost)]
#[case(
    "POST",
    "/dapr.proto.runtime.v1.Dapr/RegisterActorTimer",
    Affinity::ActorHost
)]
#[case("GET", "/v1.0/configuration/store/subscribe", Affinity::Subscriber)]
#[case("PUT", "/v1.0/metadata/key", Affinity::AllReplicas)]
fn call_has_affinity(#[case] method: &str, #[case] path: &str, #[case] expected: Affinity) {
    let is_grpc = path.starts_with("/dapr.proto.");
    assert_eq!(affinity::of(method, path, is_grpc).0, expected);
    assert_eq!(affinity::of(method, path, !is_grpc).0, Affinity::Any);
}

/// The app and daprd may encode an ID differently.
#[test]
fn actor_has_one_key_in_both_directions() {
    let actor = Actor::in_path("/v1.0/actors/cart/a%20b%40c/state").unwrap();
    let headers = HeaderMap::new();
    let turn = app_call("PUT", "/actors/cart/a%20b@c/method/add", &headers, None);
    assert!(matches!(turn, AppCall::Other(Route::Actor(call)) if call.actor == actor.key()));
}

#[test]
fn actor_is_read_as_soon_as_its_fields_have_arrived() {
    let message = b"\0\0\0\0\x40\x1a\x01x\x0a\x04cart\x12\x011";
    let expected = Actor {
        kind: "cart".to_owned(),
        id: "1".to_owned(),
    };
    assert_eq!(Actor::in_message(message), Some(expected));
    for length in 0..message.len() {
        assert_eq!(Actor::in_message(&message[..length]), None);
    }
}
