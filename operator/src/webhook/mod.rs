//! Conversion of Subscriptions, and validation of resources, for the API server.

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
use serde_json::Value;
use tokio_util::sync::CancellationToken;
use trilby_crds::conversion;
use trilby_identity::{Identity, Listener, tls::Clients};
use trilby_k8s::Sanitizer;
use trilby_operator_core::validation;

use crate::store::Store;

pub(crate) use ca_bundles::{update_conversion, update_validation};

/// A list of Subscriptions is converted in one review: this is 10,000 with 3 KiB each, and
/// Kubernetes suggests to have no more resources of a kind.
const MAX_CONVERSION_BYTES: usize = 32 * 1024 * 1024;
/// A resource and what it was before; etcd takes 1.5 MiB for each.
const MAX_VALIDATION_BYTES: usize = 4 * 1024 * 1024;
/// Most memory that the objects of a review may take.
const MAX_TREE_BYTES: usize = 8 * MAX_CONVERSION_BYTES;

/// Serves conversions, and validations if the `components` are given that resources are judged beside, until
/// `stopping`. Waits for an identity first.
pub(crate) async fn serve(
    addresses: Vec<SocketAddr>,
    identity: Identity,
    components: Option<Arc<Store>>,
    stopping: CancellationToken,
) -> Result<()> {
    let listening = Listener::bind_tls(&addresses, &identity, Clients::Any, &[]);
    let Some(listener) = stopping.run_until_cancelled(listening).await else {
        return Ok(());
    };
    let listener = listener.with_context(|| format!("listen for webhooks on {addresses:?}"))?;
    let (router, stopped) = (router(components), stopping.cancelled());
    trilby_net::http::serve(listener, router, MAX_CONVERSION_BYTES, stopped).await;
    Ok(())
}

fn router(components: Option<Arc<Store>>) -> Router {
    let convert = any(async |body: Bytes| answer(&body, conversion::answer));
    let limit = DefaultBodyLimit::max(MAX_CONVERSION_BYTES);
    let router = Router::new().route("/convert", convert.layer(limit));
    let Some(components) = components else {
        return router;
    };
    let validate = any(async move |body: Bytes| {
        let components = |namespace: &str| components.list(namespace);
        answer(&body, |review| validation::answer(review, components))
    });
    let limit = DefaultBodyLimit::max(MAX_VALIDATION_BYTES);
    router.route("/validate", validate.layer(limit))
}

fn answer(body: &[u8], decide: impl FnOnce(Value) -> Option<Value>) -> Response {
    let body = Sanitizer::default().sanitize(body);
    if trilby_net::tree_exceeds(&body, MAX_TREE_BYTES) {
        return StatusCode::PAYLOAD_TOO_LARGE.into_response();
    }
    match serde_json::from_slice(&body).ok().and_then(decide) {
        Some(answer) => Json(answer).into_response(),
        None => StatusCode::BAD_REQUEST.into_response(),
    }
}

#[cfg(test)]
mod tests {
    use axum::body::{Body, to_bytes};
    use axum::http::Request;
    use rstest::rstest;
    use serde_json::json;
    use tower::ServiceExt;
    use trilby_model::Kind;

    use super::*;

    async fn post(path: &str, body: String) -> (StatusCode, Value) {
        let request = Request::post(path).body(Body::from(body)).unwrap();
        let router = router(Some(Store::new(Kind::Component)));
        let response = router.oneshot(request).await.unwrap();
        let status = response.status();
        let body = to_bytes(response.into_body(), usize::MAX).await.unwrap();
        (status, serde_json::from_slice(&body).unwrap_or_default())
    }

    #[tokio::test]
    async fn a_review_is_answered() {
        let request = json!({
            "uid": "u",
            "deep": (0..200).fold(json!(1), |it, _| json!([it])),
            "desiredAPIVersion": "dapr.io/v2alpha1",
            "objects": [{"apiVersion": "dapr.io/v1alpha1", "kind": "Subscription", "spec": {"route": "/a"}}],
        });
        let review = json!({
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "ConversionReview", "request": request,
        });
        let (status, answer) = post("/convert", review.to_string()).await;
        assert_eq!(status, StatusCode::OK);
        let converted = &answer["response"]["convertedObjects"][0];
        assert_eq!(converted["apiVersion"], "dapr.io/v2alpha1");
    }

    /// The API server stores the converted object, so a change here would be permanent.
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

    #[tokio::test]
    async fn a_resource_is_validated() {
        let review = json!({"kind": "AdmissionReview", "request": {
            "uid": "u",
            "kind": {"group": "dapr.io", "kind": "Component"},
            "object": {"spec": {"type": "stat.redis"}},
        }});
        let (status, answer) = post("/validate", review.to_string()).await;
        assert_eq!(status, StatusCode::OK);
        assert_eq!(answer["response"]["allowed"], false);
    }

    #[tokio::test]
    async fn nothing_is_validated_where_that_is_off() {
        let request = Request::post("/validate").body(Body::empty()).unwrap();
        let response = router(None).oneshot(request).await.unwrap();
        assert_eq!(response.status(), StatusCode::NOT_FOUND);
    }

    #[rstest]
    #[case("/convert", "{", StatusCode::BAD_REQUEST)]
    #[case("/validate", "{}", StatusCode::BAD_REQUEST)]
    #[case("/convert", "{}", StatusCode::BAD_REQUEST)]
    #[case::would_fill_the_memory("/convert", &format!("[{}1]", "{},".repeat(500_000)), StatusCode::PAYLOAD_TOO_LARGE)]
    #[case("/other", "{}", StatusCode::NOT_FOUND)]
    #[tokio::test]
    async fn the_rest_is_refused(
        #[case] path: &str,
        #[case] body: &str,
        #[case] expected: StatusCode,
    ) {
        assert_eq!(post(path, body.to_owned()).await.0, expected);
    }
}
