//! Tests of who can reach the loopback ports of sidecars through the console.

use axum::body::Body;
use axum::http::{Request, StatusCode};
use rstest::rstest;
use serde_json::json;
use tower::ServiceExt;
use trilby_console_core::LoopbackAccess;
use trilby_fake_kube::Reaction;

use super::{Fixture, text};
use crate::routes;

/// Returns a console with `access`, for a cluster in which the app `cart` has a ready sidecar.
pub(super) async fn with_sidecar(access: LoopbackAccess) -> Fixture {
    let mut fixture = Fixture::new().await;
    fixture.console.lookups.access = access;
    let mut changes = fixture.cluster.changes();
    let labels = json!({"dapr.io/app-id": "cart", "dapr.io/sidecar-injected": "true"});
    let status =
        json!({"name": "daprd", "image": "i", "imageID": "i", "ready": true, "restartCount": 0});
    let pod = json!({"metadata": {"name": "cart-0", "labels": labels},
        "spec": {"containers": [{"name": "daprd"}]}, "status": {"containerStatuses": [status]}});
    fixture.server.put("/api/v1/namespaces/shop/pods", pod);
    while fixture
        .cluster
        .with(|state| state.facts.pods().next().is_none())
    {
        changes.changed().await.unwrap();
    }
    fixture
}

/// The fixture's API server forwards no ports, so a permitted action ends with `BAD_GATEWAY`.
#[rstest]
#[case::owner(false, LoopbackAccess::Write, "same-origin", StatusCode::BAD_GATEWAY)]
#[case::other_site(false, LoopbackAccess::Write, "cross-site", StatusCode::FORBIDDEN)]
#[case::read_only(false, LoopbackAccess::Read, "same-origin", StatusCode::FORBIDDEN)]
#[case::in_cluster(false, LoopbackAccess::None, "same-origin", StatusCode::FORBIDDEN)]
#[case::other_user(
    true,
    LoopbackAccess::Write,
    "same-origin",
    StatusCode::METHOD_NOT_ALLOWED
)]
#[tokio::test]
async fn only_the_owner_of_the_console_can_change_workflows(
    #[case] has_login: bool,
    #[case] access: LoopbackAccess,
    #[case] site: &str,
    #[case] status: StatusCode,
) {
    let Fixture {
        server, console, ..
    } = with_sidecar(access).await;
    let routes = if has_login {
        routes::with_login(console)
    } else {
        routes::local(console)
    };
    let request = |method| {
        let request = Request::builder()
            .method(method)
            .uri("/apps/shop/cart/workflows/trip");
        let headers = request
            .header("host", "localhost")
            .header("authorization", "Bearer t");
        headers
            .header("sec-fetch-site", site)
            .body(Body::from("action=terminate"))
            .unwrap()
    };
    assert_eq!(
        routes
            .clone()
            .oneshot(request("POST"))
            .await
            .unwrap()
            .status(),
        status
    );
    if has_login {
        assert!(
            routes
                .oneshot(request("GET"))
                .await
                .unwrap()
                .status()
                .is_success()
        );
    }
    let requests = server.take_requests();
    let has_forwarded = requests
        .iter()
        .any(|request| request.path.ends_with("/portforward"));
    assert_eq!(has_forwarded, status == StatusCode::BAD_GATEWAY);
}

#[rstest]
#[case::no_worker(json!({"id": "cart"}), StatusCode::CONFLICT)]
#[case::worker(json!({"id": "cart", "workflows": {"connectedWorkers": 1}}), StatusCode::BAD_GATEWAY)]
#[case::unknown(json!({}), StatusCode::BAD_GATEWAY)]
#[tokio::test]
async fn a_change_fails_at_once_if_the_app_has_no_worker(
    #[case] metadata: serde_json::Value,
    #[case] status: StatusCode,
) {
    let fixture = with_sidecar(LoopbackAccess::Write).await;
    fixture.server.react(move |request| {
        let is_metadata = request.path.ends_with("/v1.0/metadata");
        is_metadata.then(|| Reaction::Respond(200, metadata.clone()))
    });
    let request = Request::post("/apps/shop/cart/workflows/trip")
        .header("host", "localhost")
        .header("sec-fetch-site", "same-origin")
        .body(Body::from("action=terminate"));
    let response = routes::local(fixture.console)
        .oneshot(request.unwrap())
        .await
        .unwrap();
    assert_eq!(response.status(), status);
    let names_worker = text(response).await.contains("no workflow worker");
    assert_eq!(names_worker, status == StatusCode::CONFLICT);
}
