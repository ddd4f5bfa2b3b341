//! Checks that the defaults from watched namespaces are applied to the pod patch.

use axum::body::{Body, to_bytes};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use futures::stream;
use http::Request;
use serde_json::json;
use tokio_util::sync::CancellationToken;
use tower::ServiceExt;
use trilby_injector::{
    Metrics,
    namespaces::{Metadata, Namespaces},
    webhook::router,
};
use trilby_k8s::Event;

use crate::common::{Call, kubernetes, review, webhook};

fn namespace(name: &str, annotations: &[(&str, &str)]) -> Metadata {
    let annotations: std::collections::BTreeMap<_, _> = annotations.iter().copied().collect();
    serde_json::from_value(json!({"metadata": {"name": name, "annotations": annotations}})).unwrap()
}

async fn after(events: Vec<Event<Metadata>>) -> Namespaces {
    let namespaces = Namespaces::default();
    let events = stream::iter(events.into_iter().map(Some));
    let follow = namespaces.clone().follow(events, CancellationToken::new());
    follow.await.unwrap();
    namespaces
}

const LEVEL: (&str, &str) = ("dapr.io/log-level", "debug");

#[tokio::test]
async fn applies_namespace_watch_events() {
    let all = vec![
        namespace("a", &[LEVEL]),
        namespace("b", &[LEVEL]),
        namespace("c", &[LEVEL, ("dapr.io/app-id", "pod-only")]),
        namespace("d", &[("example.com/x", "y")]),
    ];
    let namespaces = after(vec![
        Event::Reset(all),
        Event::Apply(namespace("b", &[])),
        Event::Delete(namespace("c", &[LEVEL])),
        Event::Apply(namespace("e", &[LEVEL])),
    ])
    .await;
    namespaces.synced().await;
    let has_defaults =
        ["a", "b", "c", "d", "e", "unknown"].map(|name| !namespaces.defaults(name).is_empty());
    assert_eq!(has_defaults, [true, false, false, false, true, false]);
}

#[tokio::test]
async fn relist_drops_missing_namespaces() {
    let namespaces = after(vec![
        Event::Reset(vec![namespace("a", &[LEVEL])]),
        Event::Reset(vec![namespace("b", &[LEVEL])]),
    ])
    .await;
    assert!(namespaces.defaults("a").is_empty());
    assert!(!namespaces.defaults("b").is_empty());
}

#[tokio::test]
async fn lists_only_metadata() {
    let api = kubernetes(|call: Call| {
        assert!(
            call.line.starts_with("GET /api/v1/namespaces?"),
            "{}",
            call.line
        );
        assert!(
            call.accept.contains("as=PartialObjectMetadata"),
            "{}",
            call.accept
        );
        let item = json!({"metadata": {"name": "a", "annotations": {LEVEL.0: LEVEL.1}}});
        Some(
            json!({"kind": "PartialObjectMetadataList", "apiVersion": "meta.k8s.io/v1",
            "metadata": {"resourceVersion": "1"}, "items": [item]}),
        )
    });
    let namespaces = Namespaces::default();
    let stopping = CancellationToken::new();
    let follow = namespaces
        .clone()
        .follow(api.namespaces(), stopping.clone());
    let observe = async {
        namespaces.synced().await;
        stopping.cancel();
    };
    tokio::join!(follow, observe).0.unwrap();
    assert!(!namespaces.defaults("a").is_empty());
}

#[tokio::test]
async fn applies_namespace_defaults_to_pod() {
    let api = kubernetes(|call: Call| unreachable!("{}", call.line));
    let mut webhook = webhook(api, true, Metrics::default());
    webhook.namespaces = after(vec![Event::Reset(vec![namespace("default", &[LEVEL])])]).await;
    let request = Request::post("/mutate")
        .header("content-type", "application/json")
        .body(Body::from(review(&[]).to_string()))
        .unwrap();
    let response = router(webhook).oneshot(request).await.unwrap();
    let body = to_bytes(response.into_body(), usize::MAX).await.unwrap();
    let reply: serde_json::Value = serde_json::from_slice(&body).unwrap();
    let patch = STANDARD.decode(reply["response"]["patch"].as_str().unwrap());
    let patch = String::from_utf8(patch.unwrap()).unwrap();
    assert!(patch.contains(r#""--log-level","debug""#), "{patch}");
}
