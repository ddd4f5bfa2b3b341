use std::time::Duration;

use rstest::rstest;
use trilby_proxy_core::endpoint::{Endpoint, State};

use crate::{
    backend::{Backend, echo, reply, unused_address},
    client::{Caller, FullResponse, Http},
    setup::{ForwarderOptions, Forwarding, bare, forwarder_for, forwarding, until},
};

const SHORT: Duration = Duration::from_millis(100);

fn spawn(
    proxy: &Forwarding,
    method: &'static str,
    path: &'static str,
) -> tokio::task::JoinHandle<FullResponse> {
    let caller = Caller::new(proxy.address, Http::One);
    tokio::spawn(async move { caller.call(method, path, &[], "held").await })
}

async fn pending(proxy: &Forwarding, count: usize) {
    until("the number of held calls matches", async || {
        proxy.forwarder.pending() == count
    })
    .await;
}

#[tokio::test]
async fn delivers_held_calls_once_when_app_scales_up() {
    let proxy = forwarder_for(&[]).await;
    let calls: Vec<_> = (0..5).map(|_| spawn(&proxy, "POST", "/event")).collect();
    pending(&proxy, 5).await;
    let backend = Backend::echo().await;
    proxy.forwarder.set_endpoints(bare(&[backend.address]));
    for call in calls {
        let response = call.await.unwrap();
        assert_eq!(
            (response.status.as_u16(), &response.body[..]),
            (207, &b"held"[..])
        );
    }
    assert_eq!(backend.requests().len(), 5);
    assert_eq!(proxy.forwarder.pending(), 0);
}

#[tokio::test]
async fn only_events_go_to_a_pod_that_is_not_ready() {
    let address = unused_address().await;
    let proxy = forwarder_for(&[]).await;
    proxy.forwarder.set_endpoints(vec![Endpoint {
        state: State::Unready,
        ..Endpoint::bare(address)
    }]);
    let job = spawn(&proxy, "POST", "/job/nightly");
    spawn(&proxy, "GET", "/orders");
    pending(&proxy, 2).await;
    let pod = Backend::at(address, echo).await;
    assert_eq!(job.await.unwrap().status, 207);
    assert_eq!(pod.paths(), ["POST /job/nightly"]);
}

/// daprd would discard the message after status 404.
#[tokio::test]
async fn message_is_kept_if_a_pod_that_is_not_ready_lacks_its_route() {
    let pod = Backend::start(|_| std::future::ready(reply(404, ""))).await;
    let proxy = forwarder_for(&[]).await;
    proxy.forwarder.set_endpoints(vec![Endpoint {
        state: State::Unready,
        ..Endpoint::bare(pod.address)
    }]);
    assert_eq!(spawn(&proxy, "POST", "/orders").await.unwrap().status, 503);
}

#[tokio::test]
async fn returns_retryable_error_after_hold_timeout() {
    let proxy = forwarding(ForwarderOptions {
        hold: SHORT,
        ..ForwarderOptions::default()
    })
    .await;
    let response = spawn(&proxy, "GET", "/orders").await.unwrap();
    assert_eq!(response.status, 503);
    assert_eq!(response.headers["retry-after"], "1");
    assert_eq!(proxy.forwarder.pending(), 0);
}

#[tokio::test]
async fn rejects_calls_beyond_hold_limit() {
    let proxy = forwarding(ForwarderOptions {
        held: 2,
        ..ForwarderOptions::default()
    })
    .await;
    let _held = [spawn(&proxy, "GET", "/a"), spawn(&proxy, "GET", "/b")];
    pending(&proxy, 2).await;
    assert_eq!(spawn(&proxy, "GET", "/c").await.unwrap().status, 503);
}

/// daprd sends a startup request only once, and may discard an event that fails.
#[rstest]
#[case::startup_requests([("GET", "/dapr/subscribe"), ("GET", "/dapr/config")])]
#[case::events([("POST", "/job/nightly"), ("PUT", "/actors/a/1/method/remind/tick")])]
#[tokio::test]
async fn limits_do_not_apply_to_calls_that_would_be_lost(
    #[case] calls: [(&'static str, &'static str); 2],
) {
    let proxy = forwarding(ForwarderOptions {
        hold: SHORT,
        held: 0,
        ..ForwarderOptions::default()
    })
    .await;
    let calls = calls.map(|(method, path)| spawn(&proxy, method, path));
    pending(&proxy, 2).await;
    tokio::time::sleep(2 * SHORT).await;
    assert_eq!(proxy.forwarder.pending(), 2);
    proxy
        .forwarder
        .set_endpoints(bare(&[Backend::echo().await.address]));
    for call in calls {
        assert_eq!(call.await.unwrap().status, 207);
    }
}

#[tokio::test]
async fn releases_held_call_when_client_disconnects() {
    let proxy = forwarder_for(&[]).await;
    let call = spawn(&proxy, "POST", "/event");
    pending(&proxy, 1).await;
    call.abort();
    pending(&proxy, 0).await;
}

#[tokio::test]
async fn waits_for_an_endpoint_that_does_not_listen_yet() {
    let address = unused_address().await;
    let proxy = forwarder_for(&[address]).await;
    let call = spawn(&proxy, "POST", "/event");
    pending(&proxy, 1).await;
    let backend = Backend::at(address, echo).await;
    assert_eq!(call.await.unwrap().status, 207);
    assert_eq!(backend.requests().len(), 1);
}

/// daprd cannot exit while a deactivation is held.
#[tokio::test]
async fn actor_of_a_pod_that_is_gone_is_deactivated_at_once() {
    let pod = Backend::echo().await;
    let proxy = forwarder_for(&[pod.address]).await;
    let call = spawn(&proxy, "PUT", "/actors/cart/1/method/add");
    assert_eq!(call.await.unwrap().status, 207);
    proxy.forwarder.set_endpoints(Vec::new());
    let deactivation = spawn(&proxy, "DELETE", "/actors/cart/1");
    assert_eq!(deactivation.await.unwrap().status, 200);
}
