//! Tests the webhook's router in memory, without a network listener.

use std::sync::atomic::{AtomicBool, Ordering};

use axum::{
    Router,
    body::{Body, to_bytes},
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use http::{Request, StatusCode};
use prometheus_client::{encoding::text::encode, registry::Registry};
use rstest::rstest;
use serde_json::{Value, json};
use tower::ServiceExt;
use trilby_injector::{Metrics, webhook::router};
use trilby_runtime::CapturedLog;

use crate::common::{Call, kubernetes, review, webhook};

/// Returns a router whose fake API server panics on any call.
pub(crate) fn offline_router() -> Router {
    let kubernetes = kubernetes(|call: Call| unreachable!("{}", call.line));
    router(webhook(kubernetes, true, Metrics::default()))
}

async fn post(router: Router, path: &str, kind: &str, body: String) -> (StatusCode, String) {
    let request = Request::post(path)
        .header("content-type", kind)
        .body(Body::from(body))
        .unwrap();
    let response = router.oneshot(request).await.unwrap();
    let status = response.status();
    let body = to_bytes(response.into_body(), usize::MAX).await.unwrap();
    (status, String::from_utf8(body.to_vec()).unwrap())
}

pub(crate) async fn mutate(router: Router, review: &Value) -> Value {
    let (status, body) = post(
        router,
        "/mutate?timeout=10s",
        "application/json",
        review.to_string(),
    )
    .await;
    assert_eq!(status, StatusCode::OK);
    serde_json::from_str(&body).unwrap()
}

/// Returns the reviewed pod with the patch from `reply` applied.
fn patched(review: &Value, reply: &Value) -> Value {
    let patch = STANDARD
        .decode(reply["response"]["patch"].as_str().unwrap())
        .unwrap();
    let patch: json_patch::Patch = serde_json::from_slice(&patch).unwrap();
    let mut pod = review["request"]["object"].clone();
    json_patch::patch(&mut pod, &patch).unwrap();
    pod
}

#[tokio::test]
async fn injects_without_api_calls() {
    let review = review(&[]);
    let reply = mutate(offline_router(), &review).await;
    assert_eq!(reply["kind"], "AdmissionReview");
    assert_eq!(reply["apiVersion"], "admission.k8s.io/v1");
    let response = &reply["response"];
    assert_eq!(
        (
            &response["uid"],
            &response["allowed"],
            &response["patchType"]
        ),
        (&json!("u1"), &json!(true), &json!("JSONPatch"))
    );
    assert_eq!(response.get("warnings"), None);
    let pod = patched(&review, &reply);
    assert_eq!(pod["spec"]["containers"][1]["name"], "daprd");
    let anchors = pod["spec"]["containers"][1]["env"][1]["value"]
        .as_str()
        .unwrap();
    assert!(anchors.starts_with("-----BEGIN CERTIFICATE-----"));
}

#[tokio::test]
async fn warns_about_invalid_annotation_with_remedy() {
    let reply = mutate(offline_router(), &review(&[("app-port", "abc")])).await;
    assert_eq!(reply["response"]["allowed"], json!(true));
    let warning = reply["response"]["warnings"][0].as_str().unwrap();
    assert!(
        warning.starts_with("dapr.io/app-port: \"abc\""),
        "{warning}"
    );
    assert!(warning.contains("use an integer"), "{warning}");
}

#[tokio::test]
async fn rejects_invalid_app_id() {
    let reply = mutate(offline_router(), &review(&[("app-id", "My App")])).await;
    assert_eq!(reply["response"]["allowed"], json!(false));
    let message = reply["response"]["status"]["message"].as_str().unwrap();
    assert!(
        message.starts_with("dapr.io/app-id: \"My App\""),
        "{message}"
    );
}

#[tokio::test]
async fn warns_unauthorized_caller() {
    let mut review = review(&[]);
    review["request"]["userInfo"]["username"] = json!("system:serviceaccount:ns:other");
    let reply = mutate(offline_router(), &review).await;
    assert_eq!(reply["response"]["allowed"], json!(true));
    assert_eq!(reply["response"].get("patch"), None);
    let warning = reply["response"]["warnings"][0].as_str().unwrap();
    assert!(
        warning.contains("system:serviceaccount:ns:other"),
        "{warning}"
    );
}

#[tokio::test]
async fn leaves_disabled_pod_unchanged() {
    let reply = mutate(offline_router(), &review(&[("enabled", "false")])).await;
    assert_eq!(reply["response"], json!({"uid": "u1", "allowed": true}));
}

#[rstest]
#[case::empty("/mutate", "application/json", "", StatusCode::BAD_REQUEST)]
#[case::charset(
    "/mutate",
    "application/json; charset=utf-8",
    "{}",
    StatusCode::UNSUPPORTED_MEDIA_TYPE
)]
#[case::yaml(
    "/mutate",
    "application/yaml",
    "{}",
    StatusCode::UNSUPPORTED_MEDIA_TYPE
)]
#[case::slash("/mutate/", "application/json", "{}", StatusCode::NOT_FOUND)]
#[case::elsewhere("/", "application/json", "{}", StatusCode::NOT_FOUND)]
#[case::too_many("/mutate", "application/json", &"{},".repeat(1 << 20), StatusCode::PAYLOAD_TOO_LARGE)]
#[case::too_long("/mutate", "application/json", &"x".repeat(9 << 20), StatusCode::PAYLOAD_TOO_LARGE)]
#[tokio::test]
async fn rejects_invalid_http_requests(
    #[case] path: &str,
    #[case] kind: &str,
    #[case] body: &str,
    #[case] expected: StatusCode,
) {
    assert_eq!(
        post(offline_router(), path, kind, body.to_owned()).await.0,
        expected
    );
}

#[rstest]
#[case("{")]
#[case("{}")]
#[case(r#"{"kind": "AdmissionReview", "request": null}"#)]
#[tokio::test]
async fn denies_malformed_review(#[case] body: &str) {
    let (status, body) = post(
        offline_router(),
        "/mutate",
        "application/json",
        body.to_owned(),
    )
    .await;
    let reply: Value = serde_json::from_str(&body).unwrap();
    assert_eq!(status, StatusCode::OK);
    assert_eq!(reply["response"]["allowed"], json!(false));
    assert_eq!(reply.get("kind"), None);
}

/// Returns a router for a namespace with the `ReplicaSet` `shop` and a pluggable component. The
/// Components can be listed only while `is_listable` returns true.
fn router_with_component(is_listable: impl Fn() -> bool + Send + Sync + 'static) -> Router {
    let kubernetes = kubernetes(move |call: Call| match &*call.line {
        "GET /apis/apps/v1/namespaces/default/replicasets/shop" => {
            Some(json!({"metadata": {"uid": "uid-1"}}))
        }
        "GET /apis/dapr.io/v1alpha1/namespaces/default/components?" if is_listable() => {
            Some(json!({"items": [{"metadata": {"name": "c",
                "annotations": {"dapr.io/component-container": "{\"image\": \"private\"}"}}}]}))
        }
        _ => None,
    });
    router(webhook(kubernetes, true, Metrics::default()))
}

/// Returns the review of a pod that requests pluggable components and belongs to `shop`.
fn review_with_owner() -> Value {
    let mut review = review(&[("inject-pluggable-components", "true")]);
    review["request"]["object"]["metadata"]["ownerReferences"] = json!([{"apiVersion": "apps/v1",
        "kind": "ReplicaSet", "name": "shop", "uid": "uid-1", "controller": true}]);
    review
}

#[tokio::test]
async fn injects_pluggable_components_of_pod_namespace() {
    let review = review_with_owner();
    let reply = mutate(router_with_component(|| true), &review).await;
    assert_eq!(
        patched(&review, &reply)["spec"]["containers"][2]["name"],
        "c"
    );
}

#[rstest]
#[case::no_owner("/object/metadata/ownerReferences", json!([]), "owned by a controller")]
#[case::no_controller("/object/metadata/ownerReferences/0/controller", json!(false), "owned by a controller")]
#[case::other_kind("/object/metadata/ownerReferences/0/kind", json!("Secret"), "owned by a controller")]
#[case::path_as_name("/object/metadata/ownerReferences/0/name", json!("x/../shop"), "owned by a controller")]
#[case::guessed_uid("/object/metadata/ownerReferences/0/uid", json!("uid-2"), "could not be verified")]
#[case::empty_uid("/object/metadata/ownerReferences/0/uid", json!(""), "could not be verified")]
#[case::guessed_name("/object/metadata/ownerReferences/0/name", json!("bank"), "could not be verified")]
#[case::path_as_namespace("/namespace", json!("x/../default"), "namespace is required")]
#[tokio::test]
async fn forged_review_reveals_no_pluggable_component(
    #[case] field: &str,
    #[case] value: Value,
    #[case] expected: &str,
) {
    let router = router_with_component(|| true);
    let mut review = review_with_owner();
    // This review leaves a list in the cache.
    mutate(router.clone(), &review).await;
    *review["request"].pointer_mut(field).unwrap() = value;
    let response = mutate(router, &review).await["response"].take();
    assert_eq!(response["allowed"], false);
    assert_eq!(response.get("patch"), None);
    let message = response["status"]["message"].as_str().unwrap();
    assert!(message.contains(expected), "{message}");
}

#[tokio::test]
async fn rejects_pod_if_components_cannot_be_listed() {
    let reply = mutate(router_with_component(|| false), &review_with_owner()).await;
    let message = reply["response"]["status"]["message"].as_str().unwrap();
    assert!(
        message.contains("failed to list the components to inject: failed to list Components"),
        "{message}"
    );
}

#[tokio::test]
async fn omits_mtls_flag_when_mtls_is_disabled() {
    let review = review(&[]);
    let kubernetes = kubernetes(|_| None);
    let reply = mutate(
        router(webhook(kubernetes, false, Metrics::default())),
        &review,
    )
    .await;
    let args = patched(&review, &reply)["spec"]["containers"][1]["args"].to_string();
    assert!(!args.contains("--enable-mtls"));
}

/// Returns an admission review for a pod that sets the `trilby.dev/mode` annotation to `mode`.
fn review_of_mode(mode: &str) -> Value {
    let mut review = review(&[]);
    review["request"]["object"]["metadata"]["annotations"]["trilby.dev/mode"] = json!(mode);
    review
}

#[tokio::test]
async fn binds_without_api_calls() {
    let review = review_of_mode("shared-deployment");
    let reply = mutate(offline_router(), &review).await;
    assert_eq!(reply["response"].get("warnings"), None);
    let pod = patched(&review, &reply);
    let containers = pod["spec"]["containers"].as_array().unwrap();
    assert_eq!(containers.len(), 1);
    assert_eq!(pod["spec"]["initContainers"][0]["name"], "trilby-relay");
    assert_eq!(
        containers[0]["env"][0],
        json!({"name": "DAPR_HTTP_PORT", "value": "3500"})
    );
    assert_eq!(pod["metadata"]["labels"]["trilby.dev/bound-to"], "app");
}

#[tokio::test]
async fn leaves_bound_pod_unchanged() {
    let mut review = review_of_mode("shared-daemonset");
    let first = mutate(offline_router(), &review).await;
    review["request"]["object"] = patched(&review, &first);
    let second = mutate(offline_router(), &review).await;
    assert_eq!(second["response"], json!({"uid": "u1", "allowed": true}));
}

#[tokio::test]
async fn binds_function_instead_of_open_function_proxy() {
    let mut review = review(&[]);
    review["request"]["kind"] = json!({"group": "core.openfunction.io", "kind": "Function"});
    let serving = json!({"annotations": {"trilby.dev/mode": "shared-deployment"}, "outputs": [{"dapr": {"name": "store"}}]});
    review["request"]["object"] = json!({"kind": "Function", "spec": {"serving": serving}});
    let reply = mutate(offline_router(), &review).await;
    let function = patched(&review, &reply);
    let annotations = &function["spec"]["serving"]["annotations"];
    assert_eq!(annotations["openfunction.io/dapr-service-mode"], "none");
}

#[tokio::test]
async fn rejects_unknown_mode() {
    let reply = mutate(offline_router(), &review_of_mode("Shared")).await;
    assert_eq!(reply["response"]["allowed"], json!(false));
    let message = reply["response"]["status"]["message"].as_str().unwrap();
    let start = "trilby.dev/mode: \"Shared\" is not a valid mode; use \"sidecar\"";
    assert!(message.starts_with(start), "{message}");
}

#[tokio::test]
async fn reports_metrics_under_dapr_names() {
    let metrics = Metrics::default();
    let mut registry = Registry::default();
    metrics.register(&mut registry);
    let router = router(webhook(kubernetes(|_| None), true, metrics));
    mutate(router.clone(), &review(&[])).await;
    mutate(router.clone(), &review(&[("app-id", "")])).await;
    mutate(router.clone(), &review(&[("app-id", "NO")])).await;
    mutate(router.clone(), &review(&[("enabled", "false")])).await;
    let mut unauthorized = review(&[]);
    unauthorized["request"]["userInfo"] = Value::Null;
    mutate(router.clone(), &unauthorized).await;
    let mut bound = review_of_mode("shared-daemonset");
    let first = mutate(router.clone(), &bound).await;
    bound["request"]["object"] = patched(&bound, &first);
    mutate(router.clone(), &bound).await;
    post(router, "/mutate", "text/plain", String::new()).await;

    let mut text = String::new();
    encode(&mut text, &registry).unwrap();
    let prefix = "dapr_injector_sidecar_injection";
    for line in [
        format!("{prefix}_requests_total 8"),
        format!("{prefix}_succeeded_total{{app_id=\"app\"}} 1"),
        format!("{prefix}_succeeded_total{{app_id=\"p\"}} 1"),
        format!("{prefix}_failed_total{{app_id=\"\",reason=\"patch\"}} 1"),
        format!("{prefix}_failed_total{{app_id=\"app\",reason=\"pod_patch\"}} 1"),
        "trilby_injector_pods_bound_total{mode=\"shared-daemonset\"} 1".to_owned(),
    ] {
        assert!(
            text.lines().any(|actual| actual == line),
            "{line} is not in\n{text}"
        );
    }
}

#[tokio::test]
async fn log_line_of_a_review_identifies_its_app() {
    let log = CapturedLog::start();
    let review = review(&[("enabled", "yes"), ("app-id", "cart")]);
    mutate(offline_router(), &review).await;

    let line = log.find("no sidecar is injected").unwrap();
    assert_eq!(line["namespace"], "default");
    assert_eq!(line["app_id"], "cart");
}

#[tokio::test]
async fn updates_the_sidecar_of_a_restored_pod() {
    let mut review = review(&[]);
    let original = patched(&review, &mutate(offline_router(), &review).await);
    // Each router has its own root certificate.
    let other_cluster = offline_router();
    review["request"]["namespace"] = "restored".into();
    let expected = patched(&review, &mutate(other_cluster.clone(), &review).await);
    review["request"]["object"] = original;
    let restored = patched(&review, &mutate(other_cluster, &review).await);
    assert_eq!(restored, expected);
}

#[tokio::test]
async fn uses_the_last_known_components_while_the_list_fails() {
    let has_answered = AtomicBool::new(false);
    let router = router_with_component(move || !has_answered.swap(true, Ordering::Relaxed));
    let review = review_with_owner();
    let first = mutate(router.clone(), &review).await;
    assert_eq!(first["response"]["allowed"], true);
    assert_eq!(mutate(router, &review).await, first);
}

#[tokio::test]
async fn each_probe_needs_a_new_connection() {
    let request = Request::get("/reachable").body(Body::empty()).unwrap();
    let response = offline_router().oneshot(request).await.unwrap();
    assert_eq!(response.status(), StatusCode::OK);
    assert_eq!(response.headers()["connection"], "close");
}
