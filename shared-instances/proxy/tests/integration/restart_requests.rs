//! Tests of when a replica requests new replicas, because the app's configuration has changed.

use std::time::Duration;

use http::Request;
use hyper::body::Incoming;
use rstest::rstest;
use serde_json::json;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use trilby_model::shared::key::RestartRequest;
use trilby_proxy::report::Report;

use crate::{
    backend::{Backend, reply},
    client::{Caller, Http},
    setup::{ForwarderOptions, Forwarding, bare, forwarder_for, forwarding, until},
};

/// Time in which the proxy would react to a pod's last response.
const SETTLE: Duration = Duration::from_millis(100);

fn subscribing(topic: &str) -> impl Future<Output = Backend> {
    let subscriptions = json!([{"pubsubname": "broker", "topic": topic, "route": "/in"}]);
    Backend::start(move |request: Request<Incoming>| {
        let subscriptions = subscriptions.to_string();
        async move {
            match request.uri().path() {
                "/dapr/subscribe" => reply(200, subscriptions),
                _ => reply(404, ""),
            }
        }
    })
}

fn request(proxy: &Forwarding) -> Option<RestartRequest> {
    proxy
        .forwarder
        .report()
        .subscribe()
        .borrow()
        .restart
        .clone()
}

async fn until_requested(proxy: &Forwarding) {
    until("a restart is requested", async || request(proxy).is_some()).await;
}

/// Makes `pods` the app's pods, and waits until each has had this number of requests.
async fn roll_out(proxy: &Forwarding, pods: &[&Backend], requests: usize) {
    let addresses: Vec<_> = pods.iter().map(|pod| pod.address).collect();
    proxy.forwarder.set_endpoints(bare(&addresses));
    let polled = async || pods.iter().all(|pod| pod.requests().len() >= requests);
    until("all pods are polled", polled).await;
    sleep(SETTLE).await;
}

#[tokio::test]
async fn requests_restart_when_all_pods_change_subscriptions() {
    let old = subscribing("orders").await;
    let proxy = forwarding(ForwarderOptions {
        endpoints: bare(&[old.address]),
        report: Report::new("first", CancellationToken::new()),
        ..ForwarderOptions::default()
    })
    .await;
    let daprd = Caller::new(proxy.address, Http::One);
    let subscriptions = daprd.get("/dapr/subscribe").await;
    assert!(
        String::from_utf8_lossy(&subscriptions.body).contains("orders"),
        "daprd still receives the recorded response"
    );
    assert_eq!(daprd.get("/dapr/config").await.status, 404);

    // No restart is requested during a rollout, or after a rollout that changed nothing.
    let new = subscribing("refunds").await;
    roll_out(&proxy, &[&old, &new], 4).await;
    roll_out(&proxy, &[&subscribing("orders").await], 4).await;
    assert_eq!(request(&proxy), None);

    roll_out(&proxy, &[&new], 8).await;
    until_requested(&proxy).await;
    let requested = request(&proxy).unwrap();
    assert_eq!(requested.from, "first");
    // Observing the same new configuration again does not request another restart.
    roll_out(&proxy, &[&subscribing("refunds").await], 4).await;
    assert_eq!(request(&proxy), Some(requested));
}

#[tokio::test]
async fn requests_restart_when_a_new_pod_accepts_a_binding() {
    let responding =
        |status, text: &'static str| Backend::start(move |_| async move { reply(status, text) });
    let proxy = forwarder_for(&[responding(404, "on the old pod").await.address]).await;
    let daprd = Caller::new(proxy.address, Http::One);
    daprd.call("OPTIONS", "/binding", &[], "").await;

    roll_out(&proxy, &[&responding(404, "on another pod").await], 2).await;
    assert_eq!(request(&proxy), None);

    roll_out(&proxy, &[&responding(200, "").await], 2).await;
    until_requested(&proxy).await;
}

#[tokio::test]
async fn draining_replica_requests_no_restart() {
    let draining = CancellationToken::new();
    let proxy = forwarding(ForwarderOptions {
        endpoints: bare(&[subscribing("orders").await.address]),
        report: Report::new("", draining.clone()),
        ..ForwarderOptions::default()
    })
    .await;
    Caller::new(proxy.address, Http::One)
        .get("/dapr/subscribe")
        .await;
    draining.cancel();
    roll_out(&proxy, &[&subscribing("refunds").await], 2).await;
    assert_eq!(request(&proxy), None);
}

/// Sends a request while the app has no pods, and gives up as daprd does after its timeout.
async fn cancel(proxy: &Forwarding, method: &'static str, path: &'static str) {
    let daprd = Caller::new(proxy.address, Http::Two);
    let call = tokio::spawn(async move { daprd.call(method, path, &[], "").await });
    until("the request is held", async || {
        proxy.forwarder.pending() == 1
    })
    .await;
    call.abort();
    until("the request is canceled", async || {
        proxy.forwarder.pending() == 0
    })
    .await;
}

#[rstest]
#[case::grpc("POST", "/dapr.proto.runtime.v1.AppCallback/ListInputBindings")]
#[case::http("OPTIONS", "/binding")]
#[tokio::test]
async fn requests_restart_when_the_app_responds_after_daprd_has_given_up(
    #[case] method: &'static str,
    #[case] path: &'static str,
) {
    let proxy = forwarder_for(&[]).await;
    cancel(&proxy, method, path).await;
    proxy
        .forwarder
        .set_endpoints(bare(&[Backend::echo().await.address]));
    until_requested(&proxy).await;
}

#[tokio::test]
async fn request_of_an_exited_daprd_does_not_count_while_the_next_one_waits() {
    let proxy = forwarder_for(&[]).await;
    cancel(&proxy, "GET", "/dapr/subscribe").await;
    // The pod responds to the proxy's polls, but keeps the new daprd waiting.
    let pod = Backend::start(async |request: Request<Incoming>| {
        if request.headers().contains_key("x-second") {
            sleep(3 * SETTLE).await;
        }
        reply(200, "[]")
    })
    .await;
    let daprd = Caller::new(proxy.address, Http::One);
    let start_pod = async {
        until("the request is held", async || {
            proxy.forwarder.pending() == 1
        })
        .await;
        proxy.forwarder.set_endpoints(bare(&[pod.address]));
    };
    let asking = daprd.call("GET", "/dapr/subscribe", &[("x-second", "1")], "");
    assert_eq!(tokio::join!(asking, start_pod).0.status, 200);
    assert!(timeout(SETTLE, until_requested(&proxy)).await.is_err());
}
