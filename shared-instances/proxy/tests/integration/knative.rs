use std::{collections::VecDeque, sync::Mutex};

use rstest::rstest;
use trilby_model::shared::Problem;
use trilby_proxy::location::AppLocation;

use crate::{
    backend::{Backend, reply},
    client::{Caller, Http},
    setup::{ForwarderOptions, bare, forwarding},
};

/// Starts an ingress that responds with these statuses in turn, and a forwarder for it.
async fn behind_ingress(statuses: &[u16]) -> (Backend, Caller) {
    let statuses = Mutex::new(statuses.iter().copied().collect::<VecDeque<_>>());
    let respond =
        move |_| std::future::ready(reply(statuses.lock().unwrap().pop_front().unwrap(), ""));
    let ingress = Backend::start(respond).await;
    let options = ForwarderOptions {
        endpoints: bare(&[ingress.address]),
        location: AppLocation::Knative("cart.shop.svc:80".parse().unwrap()),
        ..ForwarderOptions::default()
    };
    (
        ingress,
        Caller::new(forwarding(options).await.address, Http::One),
    )
}

#[rstest]
#[case::message("/orders", &[], 503)]
#[case::invocation("/orders", &[("dapr-caller-app-id", "front")], 404)]
#[case::actor_call("/actors/cart/1/method/add", &[], 404)]
#[tokio::test]
async fn status_404_of_the_app_makes_daprd_retry_only_events(
    #[case] path: &str,
    #[case] headers: &[(&str, &str)],
    #[case] expected: u16,
) {
    let (_ingress, daprd) = behind_ingress(&[404, 200, 200]).await;
    assert_eq!(daprd.call("POST", path, headers, "").await.status, expected);
}

#[rstest]
#[case::no_route(&[404, 404, 200])]
#[case::route_disappears(&[503, 200, 404, 200])]
#[tokio::test]
async fn event_waits_for_a_route(#[case] statuses: &[u16]) {
    let (ingress, daprd) = behind_ingress(statuses).await;
    assert_eq!(daprd.call("POST", "/orders", &[], "{}").await.status, 200);
    assert_eq!(ingress.paths().last().unwrap(), "POST /orders");
}

#[rstest]
#[case::subscriptions("GET", "/dapr/subscribe", 200)]
#[case::app_without_subscriptions("GET", "/dapr/subscribe", 404)]
#[case::input_binding("OPTIONS", "/cron", 200)]
#[tokio::test]
async fn startup_request_waits_for_a_route_and_for_the_app(
    #[case] method: &str,
    #[case] path: &str,
    #[case] of_app: u16,
) {
    // First there is no route, and then the app fails to start in time.
    let (ingress, daprd) = behind_ingress(&[404, 200, 504, 200, of_app]).await;
    assert_eq!(daprd.call(method, path, &[], "").await.status, of_app);
    let probe = "GET /";
    let request = &*format!("{method} {path}");
    assert_eq!(ingress.paths(), [probe, probe, request, probe, request]);
    assert_eq!(ingress.requests()[0].headers["k-network-probe"], "probe");
}

#[tokio::test]
async fn daprd_gets_no_actor_types() {
    let config = r#"{"entities": ["cart"]}"#;
    let ingress = Backend::start(move |_| std::future::ready(reply(200, config))).await;
    let options = ForwarderOptions {
        endpoints: bare(&[ingress.address]),
        location: AppLocation::Knative("cart.shop.svc:80".parse().unwrap()),
        ..ForwarderOptions::default()
    };
    let proxy = forwarding(options).await;
    let response = Caller::new(proxy.address, Http::One)
        .get("/dapr/config")
        .await;
    assert!(!String::from_utf8_lossy(&response.body).contains("cart"));
    let report = proxy.forwarder.report().subscribe();
    assert!(report.borrow().problems.contains(&Problem::ActorsOnKnative));
}
