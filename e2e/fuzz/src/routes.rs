//! Fuzzes how the proxy of a shared instance classifies requests.
//!
//! The input is an HTTP method, a space and a path.

use http::HeaderMap;
use trilby_proxy_core::{
    actors::Turn,
    route::{ActorCall, ApiCall, AppCall, Route, api_call, app_call},
};

pub(crate) fn check(input: &[u8]) {
    let text = String::from_utf8_lossy(input);
    let Some((method, path)) = text.split_once(' ') else {
        return;
    };
    check_api_call(method, path);
    if let Some(call) = actor_call(method, path) {
        check_deactivation(&call);
    }
    if let ["", "actors", kind, id, ..] = path.split('/').collect::<Vec<_>>()[..]
        && !kind.is_empty()
        && !id.is_empty()
    {
        check_actor(kind, id);
    }
}

/// Checks that only health checks bypass authentication. Also checks that no spelling of the
/// shutdown path reaches daprd.
fn check_api_call(method: &str, path: &str) {
    let call = api_call(method, path);
    if call == ApiCall::Health {
        let segments: Vec<_> = path.split('/').filter(|name| !name.is_empty()).collect();
        let is_health = matches!(
            segments[..],
            ["v1.0", "healthz"] | ["v1.0", "healthz", "outbound"]
        );
        assert!(method == "GET" && is_health);
    }
    let is_grpc = path.starts_with("/dapr.proto.");
    if call == ApiCall::Shutdown && !is_grpc {
        let spellings = [
            path.replace('/', "//"),
            path.replace('/', "/./"),
            // A path that already has an encoded slash would name another endpoint after this change.
            path.replace('/', if path.contains('%') { "/" } else { "%2F" }),
            path.replace('s', "%73"),
            format!("/other/../{path}/"),
        ];
        for spelling in spellings {
            assert_eq!(api_call(method, &spelling), call, "{spelling}");
        }
    }
}

/// Checks that an actor method call is routed to the pod that hosts the actor, for any type and ID.
fn check_actor(kind: &str, id: &str) {
    let path = format!("/actors/{kind}/{id}/method/run");
    let call = actor_call("PUT", &path).expect("a method call is an actor call");
    assert_eq!(
        (call.path, call.turn),
        (&*format!("{kind}/{id}"), Turn::New)
    );
}

/// Checks that an actor call and its deactivation path identify the same actor.
fn check_deactivation(call: &ActorCall<'_>) {
    let path = call.deactivation();
    let expected = ActorCall {
        turn: Turn::Deactivation,
        ..call.clone()
    };
    assert_eq!(actor_call("DELETE", &path), Some(expected));
}

fn actor_call<'a>(method: &str, path: &'a str) -> Option<ActorCall<'a>> {
    match app_call(method, path, &HeaderMap::new(), Some("/healthz")) {
        AppCall::Startup(Route::Actor(call)) | AppCall::Other(Route::Actor(call)) => Some(call),
        _ => None,
    }
}
