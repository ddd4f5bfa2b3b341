//! Tests the Events about pods that requested a sidecar but did not get one.

use axum::body::Body;
use http::Request;
use rstest::rstest;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tower::ServiceExt;
use trilby_injector::{Metrics, events, webhook::router};
use trilby_runtime::CapturedLog;

use crate::common::{Call, kubernetes, review, webhook};

/// Posts `reviews` and returns the resulting Kubernetes API calls. Recording stops at the first
/// call that starts with `last`. The fake API server answers pod list requests with `pods`.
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
    let observe = async {
        let mut seen: Vec<(String, Value)> = Vec::new();
        while seen.last().is_none_or(|(line, _)| !line.starts_with(last)) {
            seen.push(calls.recv().await.unwrap());
        }
        stopping.cancel();
        seen
    };
    tokio::join!(publish, observe).1
}

const OWNER: &str = "ownerReferences";

/// Makes the `ReplicaSet` named `owner` the controller of the pod in `review`.
fn owned_by(mut review: Value, owner: &str) -> Value {
    let owner = json!([{"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": owner, "uid": owner,
        "controller": true}]);
    review["request"]["object"]["metadata"][OWNER] = owner;
    review
}

fn by_unauthorized_user(mut review: Value) -> Value {
    review["request"]["userInfo"] = json!({"username": "someone"});
    review
}

#[rstest]
#[case::caller(by_unauthorized_user(review(&[])), "allowedServiceAccounts")]
#[case::spelling(review(&[("enabled", "yes")]), "use \"true\" or \"false\"")]
#[tokio::test(start_paused = true)]
async fn publishes_cause_and_remedy_on_pod_owner(#[case] review: Value, #[case] expected: &str) {
    let review = owned_by(review, "web");
    let pods = json!([review["request"]["object"]]);
    let calls = calls_after(&[review.clone(), review], pods, "POST ").await;
    let [(list, _), (line, event)] = &calls[..] else {
        unreachable!("expected a list request and an Event: {calls:?}")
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
    assert!(
        event["note"].as_str().unwrap().contains(expected),
        "{event}"
    );
}

/// Checks that Events are based on the pods stored in the cluster, not on the content of a review.
/// Any client can post a forged review.
#[tokio::test(start_paused = true)]
async fn ignores_content_of_forged_reviews() {
    let forged = |owner: &str| {
        let mut review = owned_by(review(&[("enabled", "send money to mallory")]), owner);
        review["request"]["namespace"] = json!("kube-system");
        review
    };
    let real = owned_by(review(&[("enabled", "yes")]), "web");
    let pods = json!([
        owned_by(review(&[("enabled", "false")]), "coredns")["request"]["object"],
        real["request"]["object"],
    ]);
    let reviews = [forged("coredns"), forged("invented"), forged("web")];
    let calls = calls_after(&reviews, pods, "POST ").await;
    assert_eq!(calls.len(), 2, "{calls:?}");
    assert_eq!(calls[1].1["regarding"]["name"], "web");
    assert!(!calls[1].1.to_string().contains("mallory"));
}

#[tokio::test(start_paused = true)]
async fn skips_pod_lookup_for_dry_runs_and_pods_without_warnings() {
    let mut dry_run = owned_by(review(&[("enabled", "yes")]), "dry-run");
    dry_run["request"]["dryRun"] = json!(true);
    let mut last = owned_by(review(&[("enabled", "yes")]), "last");
    last["request"]["namespace"] = json!("last");
    let reviews = [
        owned_by(review(&[]), "served"),
        owned_by(review(&[("enabled", "false")]), "not-asking"),
        owned_by(review(&[("app-id", "My App")]), "rejected"),
        review(&[("enabled", "yes")]),
        dry_run,
        last,
    ];
    let calls = calls_after(&reviews, json!([]), "GET ").await;
    assert!(calls[0].0.contains("/namespaces/last/"), "{calls:?}");
}

#[tokio::test]
async fn log_line_of_a_review_identifies_its_app() {
    let log = CapturedLog::start();
    let api = kubernetes(|call: Call| unreachable!("{}", call.line));
    let router = router(webhook(api, true, Metrics::default()));
    let review = review(&[("enabled", "yes"), ("app-id", "cart")]);
    let request = Request::post("/mutate").header("content-type", "application/json");
    let request = request.body(Body::from(review.to_string())).unwrap();
    router.oneshot(request).await.unwrap();

    let line = log.find("no sidecar is injected").unwrap();
    assert_eq!(line["namespace"], "default");
    assert_eq!(line["app_id"], "cart");
}

#[tokio::test]
async fn full_queue_does_not_block_reviews() {
    let (queue, owners) = events::queue();
    let api = kubernetes(|call: Call| unreachable!("{}", call.line));
    let mut webhook = webhook(api, true, Metrics::default());
    webhook.events = queue;
    let router = router(webhook);
    for _ in 0..300 {
        let request = Request::post("/mutate").header("content-type", "application/json");
        let body = owned_by(review(&[("enabled", "yes")]), "web").to_string();
        let response = router
            .clone()
            .oneshot(request.body(Body::from(body)).unwrap());
        assert!(response.await.unwrap().status().is_success());
    }
    assert_eq!(owners.len(), owners.max_capacity());
}
