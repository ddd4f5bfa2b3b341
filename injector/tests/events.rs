//! Events about pods that asked for a sidecar and have none.

#![expect(clippy::unwrap_used, reason = "a test may fail loudly")]

mod common;

use axum::body::Body;
use http::Request;
use rstest::rstest;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tower::ServiceExt;
use trilby_injector::{Metrics, events, webhook::router};

use common::{Call, kubernetes, review, webhook};

/// The calls that come of `reviews`, up to the first that begins with `last`, where the API server
/// has `pods`.
async fn calls_after(reviews: &[Value], pods: Value, last: &str) -> Vec<(String, Value)> {
    let (sender, mut calls) = mpsc::unbounded_channel();
    let api = kubernetes(move |call: Call| {
        let body: Value = serde_json::from_slice(&call.body).unwrap_or_default();
        sender.send((call.line.clone(), body.clone())).unwrap();
        if call.line.starts_with("GET ") {
            assert!(
                call.accept.contains("PartialObjectMetadata"),
                "{}",
                call.accept
            );
            return Some(json!({"items": pods}));
        }
        Some(body)
    });
    let (queue, owners) = events::queue();
    let mut webhook = webhook(api.clone(), true, Metrics::default());
    webhook.events = queue;
    let router = router(webhook);
    for review in reviews {
        let request = Request::post("/mutate").header("content-type", "application/json");
        let request = request.body(Body::from(review.to_string())).unwrap();
        router.clone().oneshot(request).await.unwrap();
    }
    let stopping = CancellationToken::new();
    let publish = events::publish(api, owners, stopping.clone());
    let look = async {
        let mut seen: Vec<(String, Value)> = Vec::new();
        while seen.last().is_none_or(|(line, _)| !line.starts_with(last)) {
            seen.push(calls.recv().await.unwrap());
        }
        stopping.cancel();
        seen
    };
    tokio::join!(publish, look).1
}

const OWNER: &str = "ownerReferences";

/// A pod in the review that `owner` made.
fn made_by(mut review: Value, owner: &str) -> Value {
    let owner = json!([{"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": owner, "uid": owner,
        "controller": true}]);
    review["request"]["object"]["metadata"][OWNER] = owner;
    review
}

fn of_stranger(mut review: Value) -> Value {
    review["request"]["userInfo"] = json!({"username": "someone"});
    review
}

#[rstest]
#[case::caller(of_stranger(review(&[])), "allowedServiceAccounts")]
#[case::spelling(review(&[("enabled", "yes")]), "write \"true\" or \"false\"")]
#[tokio::test(start_paused = true)]
async fn tell_the_maker_why_and_what_to_do(#[case] review: Value, #[case] says: &str) {
    let review = made_by(review, "web");
    let pods = json!([review["request"]["object"]]);
    let calls = calls_after(&[review.clone(), review], pods, "POST ").await;
    let [(list, _), (line, event)] = &calls[..] else {
        unreachable!("a list and an Event: {calls:?}")
    };
    let query = "limit=500&labelSelector=!dapr.io/sidecar-injected,!trilby.dev/bound-to";
    assert_eq!(
        *list,
        format!("GET /api/v1/namespaces/default/pods?{query}")
    );
    let events = "POST /apis/events.k8s.io/v1/namespaces/default/events";
    assert!(line.starts_with(events), "{line}");
    let owner = json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web", "uid": "web",
        "namespace": "default"});
    assert_eq!(event["regarding"], owner);
    assert_eq!(
        (&event["type"], &event["reason"]),
        (&json!("Warning"), &json!("SidecarSkipped"))
    );
    assert!(event["note"].as_str().unwrap().contains(says), "{event}");
}

/// Anybody can post a review, about anything and in any words.
#[tokio::test(start_paused = true)]
async fn say_nothing_that_only_a_review_says() {
    let forged = |owner: &str| {
        let mut review = made_by(review(&[("enabled", "send money to mallory")]), owner);
        review["request"]["namespace"] = json!("kube-system");
        review
    };
    let real = made_by(review(&[("enabled", "yes")]), "web");
    let pods = json!([
        made_by(review(&[("enabled", "false")]), "coredns")["request"]["object"],
        real["request"]["object"],
    ]);
    let reviews = [forged("coredns"), forged("invented"), forged("web")];
    let calls = calls_after(&reviews, pods, "POST ").await;
    assert_eq!(calls.len(), 2, "{calls:?}");
    assert_eq!(calls[1].1["regarding"]["name"], "web");
    assert!(!calls[1].1.to_string().contains("mallory"));
}

#[tokio::test(start_paused = true)]
async fn are_not_looked_for_where_all_is_well_nor_for_rehearsals() {
    let mut rehearsal = made_by(review(&[("enabled", "yes")]), "rehearsed");
    rehearsal["request"]["dryRun"] = json!(true);
    let mut last = made_by(review(&[("enabled", "yes")]), "last");
    last["request"]["namespace"] = json!("last");
    let reviews = [
        made_by(review(&[]), "served"),
        made_by(review(&[("enabled", "false")]), "not-asking"),
        made_by(review(&[("app-id", "My App")]), "refused"),
        review(&[("enabled", "yes")]),
        rehearsal,
        last,
    ];
    let calls = calls_after(&reviews, json!([]), "GET ").await;
    assert!(calls[0].0.contains("/namespaces/last/"), "{calls:?}");
}

#[tokio::test]
async fn no_review_waits_for_a_full_queue() {
    let (queue, owners) = events::queue();
    let api = kubernetes(|call: Call| unreachable!("{}", call.line));
    let mut webhook = webhook(api, true, Metrics::default());
    webhook.events = queue;
    let router = router(webhook);
    for _ in 0..300 {
        let request = Request::post("/mutate").header("content-type", "application/json");
        let body = made_by(review(&[("enabled", "yes")]), "web").to_string();
        let response = router
            .clone()
            .oneshot(request.body(Body::from(body)).unwrap());
        assert!(response.await.unwrap().status().is_success());
    }
    assert_eq!(owners.len(), owners.max_capacity());
}
