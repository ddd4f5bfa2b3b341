//! Shared test fixtures: a fake API server, trust anchors, settings and admission reviews.

use std::sync::Arc;

use axum::body::to_bytes;
use http::{Request, Response, StatusCode};
use kube::{Client, client::Body};
use serde_json::{Value, json};
use tokio::sync::watch;
use tower::ServiceExt;
use trilby_identity::TrustAnchors;
use trilby_identity_core::TrustBundle;
use trilby_injector::{
    Components, Kubernetes, Metrics, Rollouts, Settings,
    namespaces::Namespaces,
    profiles::Profiles,
    webhook::{Webhook, router},
};

/// A request to the fake API server. `line` has the form `GET /path?query`.
pub(crate) struct Call {
    pub(crate) line: String,
    pub(crate) accept: String,
}

/// Returns a client for a fake API server. The server passes each request to `handler` and responds
/// with the result. If `handler` returns `None`, the server responds with 404.
pub(crate) fn kubernetes(
    handler: impl Fn(Call) -> Option<Value> + Send + Sync + 'static,
) -> Kubernetes {
    let handler = Arc::new(handler);
    let service = tower::service_fn(move |request: Request<Body>| {
        let handler = handler.clone();
        async move {
            let line = format!("{} {}", request.method(), request.uri());
            let accept = request.headers().get("accept");
            let accept = accept
                .map_or("", |accept| accept.to_str().unwrap())
                .to_owned();
            Ok::<_, !>(response(handler(Call { line, accept })))
        }
    });
    Kubernetes::new(Client::new(service, "default"))
}

fn response(object: Option<Value>) -> Response<Body> {
    let not_found = json!({"kind": "Status", "apiVersion": "v1", "metadata": {}, "code": 404,
        "status": "Failure", "message": "not found", "reason": "NotFound"});
    let status = if object.is_some() {
        StatusCode::OK
    } else {
        StatusCode::NOT_FOUND
    };
    let body = object.unwrap_or(not_found).to_string().into_bytes();
    Response::builder()
        .status(status)
        .body(Body::from(body))
        .unwrap()
}

pub(crate) fn bundle() -> TrustBundle {
    let certified = rcgen::generate_simple_self_signed(vec!["root".into()]).unwrap();
    TrustBundle::from_pem(certified.cert.pem()).unwrap()
}

pub(crate) fn settings() -> Settings {
    let env = |name: &str| match name {
        "NAMESPACE" => Some("dapr-system".to_owned()),
        "SIDECAR_IMAGE" => Some("daprd:test".to_owned()),
        "ALLOWED_SERVICE_ACCOUNTS" => Some("ns:allowed".to_owned()),
        _ => None,
    };
    Settings::read(&env, "", true).unwrap()
}

pub(crate) fn webhook(kubernetes: Kubernetes, mtls: bool, metrics: Metrics) -> Webhook {
    let Settings {
        config, callers, ..
    } = settings();
    Webhook {
        rollout_images: None,
        config,
        callers,
        anchors: TrustAnchors::fixed(bundle()).unwrap(),
        mtls: watch::Sender::new(mtls).subscribe(),
        identity_token: true,
        namespaces: Namespaces::default(),
        rollouts: Rollouts::new(kubernetes.clone()),
        limit_ranges: Profiles::default(),
        components: Components::new(kubernetes),
        profiles: Profiles::default(),
        metrics,
    }
}

/// Returns an admission review in which an allowed service account creates a Dapr-enabled pod. The
/// prefix `dapr.io/` is added to each key of `annotations`.
pub(crate) fn review(annotations: &[(&str, &str)]) -> Value {
    let mut review = json!({"kind": "AdmissionReview", "apiVersion": "admission.k8s.io/v1",
        "request": {"uid": "u1", "kind": {"version": "v1", "kind": "Pod"}, "namespace": "default",
            "operation": "CREATE",
            "userInfo": {"username": "system:serviceaccount:ns:allowed"},
            "object": {"kind": "Pod", "metadata": {"name": "p",
                    "annotations": {"dapr.io/enabled": "true", "dapr.io/app-id": "app"}},
                "spec": {"containers": [{"name": "main"}]}}}});
    for (key, value) in annotations {
        review["request"]["object"]["metadata"]["annotations"][format!("dapr.io/{key}")] =
            json!(value);
    }
    review
}

/// Returns the webhook's response to a review whose pod names `mode`.
pub(crate) async fn response_for_mode(webhook: Webhook, mut review: Value, mode: &str) -> Value {
    review["request"]["object"]["metadata"]["annotations"]["trilby.dev/mode"] = mode.into();
    let request = Request::post("/mutate").header("content-type", "application/json");
    let request = request
        .body(axum::body::Body::from(review.to_string()))
        .unwrap();
    let body = router(webhook).oneshot(request).await.unwrap().into_body();
    let body = to_bytes(body, usize::MAX).await.unwrap();
    serde_json::from_slice::<Value>(&body).unwrap()["response"].take()
}
