//! The webhook server, which converts Subscriptions and validates resources for the API server.

mod ca_bundles;

use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::{Context, Result};
use axum::body::Bytes;
use axum::extract::DefaultBodyLimit;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::any;
use axum::{Json, Router};
use parking_lot::RwLock;
use serde_json::Value;
use trilby_crds::conversion;
use trilby_identity::{Identity, Listener, tls::Clients};
use trilby_k8s::Sanitizer;
use trilby_operator_core::{modes::Modes, validation};
use trilby_runtime::Process;

use crate::pods::Pods;
use crate::store::Store;

pub(crate) use ca_bundles::{update_conversion, update_validation};

/// Maximum size of a conversion request, in bytes. One request converts a whole list of
/// Subscriptions. The limit allows 10,000 Subscriptions of 3 KiB each. Kubernetes recommends at
/// most 10,000 resources of one kind.
const MAX_CONVERSION_BYTES: usize = 32 * 1024 * 1024;
/// Maximum size of a validation request, in bytes. A request holds the new and the old object, and
/// etcd allows 1.5 MiB per object.
const MAX_VALIDATION_BYTES: usize = 4 * 1024 * 1024;
/// Maximum memory for the parsed JSON of a webhook request, in bytes.
const MAX_TREE_BYTES: usize = 8 * MAX_CONVERSION_BYTES;

/// The cluster state that resources are validated against.
#[derive(Clone)]
pub(crate) struct Cluster {
    pub(crate) components: Arc<Store>,
    pub(crate) modes: Arc<RwLock<Modes>>,
    pub(crate) pods: Pods,
}

/// Waits for the operator's certificate, then serves the webhooks until the process stops.
/// If `cluster` is `None`, validation is disabled.
pub(crate) async fn serve(
    addresses: Vec<SocketAddr>,
    identity: Identity,
    cluster: Option<Cluster>,
    process: Process,
) -> Result<()> {
    let stopping = process.stopping();
    let listening = Listener::bind_tls(&addresses, &identity, Clients::Any, &[]);
    let Some(listener) = stopping.run_until_cancelled(listening).await else {
        return Ok(());
    };
    let listener =
        listener.with_context(|| format!("failed to listen for webhooks on {addresses:?}"))?;
    let router = process.without_keep_alive_when_terminating(router(cluster));
    let stopped = stopping.cancelled();
    trilby_net::http::serve(listener, router, MAX_CONVERSION_BYTES, stopped).await;
    Ok(())
}

fn router(cluster: Option<Cluster>) -> Router {
    let convert = any(async |body: Bytes| handle_review(&body, conversion::handle_review));
    let limit = DefaultBodyLimit::max(MAX_CONVERSION_BYTES);
    let router = Router::new().route("/convert", convert.layer(limit));
    let Some(cluster) = cluster else {
        return router;
    };
    let validate = any(async move |body: Bytes| {
        let components = |namespace: &str| cluster.components.list(namespace);
        handle_review(&body, |review| {
            let sharing = validation::Sharing {
                modes: &cluster.modes.read(),
                bound_apps: &|namespace| cluster.pods.bound_apps(namespace),
            };
            validation::respond(review, &sharing, components)
        })
    });
    let limit = DefaultBodyLimit::max(MAX_VALIDATION_BYTES);
    router.route("/validate", validate.layer(limit))
}

fn handle_review(body: &[u8], decide: impl FnOnce(Value) -> Option<Value>) -> Response {
    let body = Sanitizer::default().sanitize(body);
    if trilby_net::tree_exceeds(&body, MAX_TREE_BYTES) {
        return StatusCode::PAYLOAD_TOO_LARGE.into_response();
    }
    let review = serde_json::from_slice(&body);
    let review = review.inspect_err(|error| tracing::debug!(%error, "failed to parse review"));
    if review.as_ref().is_ok_and(embeds_too_much) {
        return StatusCode::PAYLOAD_TOO_LARGE.into_response();
    }
    match review.ok().and_then(decide) {
        Some(response) => Json(response).into_response(),
        None => StatusCode::BAD_REQUEST.into_response(),
    }
}

/// Returns true if the JSON in the annotations of a review would take too much memory once parsed.
fn embeds_too_much(review: &Value) -> bool {
    let texts = conversion::embedded_json(review).map(str::as_bytes);
    texts.map(trilby_net::tree_size).sum::<usize>() > MAX_TREE_BYTES
}

#[cfg(test)]
mod tests {
    use axum::body::{Body, to_bytes};
    use axum::http::Request;
    use rstest::rstest;
    use serde_json::json;
    use tower::ServiceExt;
    use trilby_fake_kube::ApiServer;
    use trilby_model::Kind;

    use super::*;

    async fn post(path: &str, body: String) -> (StatusCode, Value) {
        let request = Request::post(path).body(Body::from(body)).unwrap();
        let router = router(Some(Cluster {
            components: Store::new(Kind::Component),
            modes: Arc::default(),
            pods: Pods::new(ApiServer::new().client(), None),
        }));
        let response = router.oneshot(request).await.unwrap();
        let status = response.status();
        let body = to_bytes(response.into_body(), usize::MAX).await.unwrap();
        (status, serde_json::from_slice(&body).unwrap_or_default())
    }

    #[tokio::test]
    async fn converts_subscription() {
        let request = json!({
            "uid": "u",
            "deep": (0..200).fold(json!(1), |nested, _| json!([nested])),
            "desiredAPIVersion": "dapr.io/v2alpha1",
            "objects": [{"apiVersion": "dapr.io/v1alpha1", "kind": "Subscription", "spec": {"route": "/a"}}],
        });
        let review = json!({
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "ConversionReview", "request": request,
        });
        let (status, response) = post("/convert", review.to_string()).await;
        assert_eq!(status, StatusCode::OK);
        let converted = &response["response"]["convertedObjects"][0];
        assert_eq!(converted["apiVersion"], "dapr.io/v2alpha1");
    }

    /// Checks that conversion does not change annotations that look like timestamps. The API server
    /// stores the converted object, so any change would be permanent.
    #[tokio::test]
    async fn conversion_preserves_annotations_that_look_like_times() {
        let annotations = json!({"expiry-time": "9999-12-31T23:59:59Z"});
        let object = json!({
            "apiVersion": "dapr.io/v1alpha1", "kind": "Subscription",
            "metadata": {"annotations": annotations}, "spec": {"route": "/a"},
        });
        let review = json!({
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "ConversionReview",
            "request": {"uid": "u", "desiredAPIVersion": "dapr.io/v2alpha1", "objects": [object]},
        });
        let (_, response) = post("/convert", review.to_string()).await;
        let converted = &response["response"]["convertedObjects"][0];
        assert_eq!(converted["metadata"]["annotations"], annotations);
    }

    #[rstest]
    #[case(1, StatusCode::OK)]
    #[case(500, StatusCode::PAYLOAD_TOO_LARGE)]
    #[tokio::test]
    async fn memory_limit_counts_the_routes_in_all_annotations(
        #[case] count: usize,
        #[case] expected: StatusCode,
    ) {
        let routes = json!({"rules": vec![json!({}); 1000]}).to_string();
        let object = json!({
            "apiVersion": "dapr.io/v1alpha1", "kind": "Subscription",
            "metadata": {"annotations": {"trilby.dev/routes": routes}}, "spec": {"route": "/a"},
        });
        let objects = vec![object; count];
        let review = json!({
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "ConversionReview",
            "request": {"uid": "u", "desiredAPIVersion": "dapr.io/v2alpha1", "objects": objects},
        });
        assert_eq!(post("/convert", review.to_string()).await.0, expected);
    }

    #[tokio::test]
    async fn a_resource_is_validated() {
        let review = json!({"kind": "AdmissionReview", "request": {
            "uid": "u",
            "kind": {"group": "dapr.io", "kind": "Component"},
            "object": {"spec": {"type": "stat.redis"}},
        }});
        let (status, response) = post("/validate", review.to_string()).await;
        assert_eq!(status, StatusCode::OK);
        assert_eq!(response["response"]["allowed"], false);
    }

    #[tokio::test]
    async fn validation_endpoint_is_absent_when_disabled() {
        let request = Request::post("/validate").body(Body::empty()).unwrap();
        let response = router(None).oneshot(request).await.unwrap();
        assert_eq!(response.status(), StatusCode::NOT_FOUND);
    }

    #[rstest]
    #[case("/convert", "{", StatusCode::BAD_REQUEST)]
    #[case("/validate", "{}", StatusCode::BAD_REQUEST)]
    #[case("/convert", "{}", StatusCode::BAD_REQUEST)]
    #[case::exceeds_memory_limit("/convert", &format!("[{}1]", "{},".repeat(500_000)), StatusCode::PAYLOAD_TOO_LARGE)]
    #[case("/other", "{}", StatusCode::NOT_FOUND)]
    #[tokio::test]
    async fn rejects_invalid_requests(
        #[case] path: &str,
        #[case] body: &str,
        #[case] expected: StatusCode,
    ) {
        assert_eq!(post(path, body.to_owned()).await.0, expected);
    }
}
