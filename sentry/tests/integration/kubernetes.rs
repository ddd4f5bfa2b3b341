//! Tests for the Kubernetes validator against an in-memory API server.

use std::{net::IpAddr, sync::Arc, time::Duration};

use anyhow::Result;
use futures::{FutureExt as _, future::join_all};
use rstest::rstest;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};
use trilby_fake_kube::{ApiServer, Reaction, Request};
use trilby_identity_core::{SpiffeId, TrustDomain};
use trilby_sentry::kubernetes::{Kubernetes, Pods, Unavailable};
use trilby_sentry_core::validator::{Grant, SigningCaller, kubernetes::ControlPlane};

use crate::cluster::namespaces;

const PODS: &str = "/api/v1/namespaces/shop/pods";
const SENTRY: &str = "spiffe://cluster.local/ns/dapr-system/dapr-sentry";
const TOKEN: &str = r#"{"kubernetes.io":{"pod":{"name":"pod-1"}}}"#;

fn pod(configuration: &str) -> Value {
    json!({
        "metadata": {"name": "pod-1", "labels": {"dapr.io/sidecar-injected": "true"},
            "annotations": {"dapr.io/app-id": "cart", "dapr.io/config": configuration}},
        "spec": {"serviceAccountName": "sa",
            "initContainers": [{"name": "once", "image": "o"}, {"name": "daprd", "image": "d", "restartPolicy": "Always"}],
            "containers": [{"name": "app", "image": "a"}]},
        "status": {"initContainerStatuses": [{"name": "daprd", "imageID": "x@sha256:1"}]},
    })
}

/// Returns an API server that responds to every `TokenReview` with the status `review`. If `pod` is
/// given, the server contains that pod.
fn cluster(pod: Option<Value>, review: &Value) -> ApiServer {
    let server = ApiServer::new();
    let review = review.clone();
    server.react(move |request| {
        let response = Reaction::Respond(201, json!({"status": review}));
        is_review(request).then_some(response)
    });
    pod.map(|pod| server.put(PODS, pod));
    for (namespace, domain) in [("shop", "corp"), ("bank", "bank")] {
        let spec = json!({"accessControl": {"trustDomain": domain}});
        let path = format!("/apis/dapr.io/v1alpha1/namespaces/{namespace}/configurations");
        let configuration = json!({"metadata": {"name": "appconfig"}, "spec": spec});
        server.put(&path, configuration);
    }
    server
}

fn is_review(request: &Request) -> bool {
    request.path.ends_with("/tokenreviews")
}

fn accepted() -> Value {
    json!({"authenticated": true, "user": {"username": "system:serviceaccount:shop:sa"}})
}

fn reviews(server: &ApiServer) -> Vec<Request> {
    let requests = server.take_requests().into_iter();
    requests.filter(is_review).collect()
}

/// Validates all `calls` concurrently. Each call is an app ID, a namespace, a token and the last
/// octet of the client address.
async fn authenticate_all(
    server: &ApiServer,
    calls: &[(&str, &str, &str, u8)],
) -> Vec<Result<Grant>> {
    let pods = Arc::new(Pods::new(server.client(), namespaces()));
    let own = ControlPlane {
        namespace: "dapr-system".to_owned(),
        trust_domain: TrustDomain::new("cluster.local").unwrap(),
    };
    let id = SpiffeId::new(SENTRY).unwrap();
    let validator = &Kubernetes::new(server.client(), Arc::clone(&pods), own, &id);
    let results = calls
        .iter()
        .map(async |(app_id, namespace, token, address)| {
            let caller = SigningCaller {
                app_id,
                namespace,
                trust_domain: "",
                signing_request: b"csr",
            };
            let source = IpAddr::from([10, 0, 0, *address]);
            validator.validate(&caller, token, source).await
        });
    tokio::select! {
        () = pods.run() => unreachable!("the pod watch never returns"),
        results = tokio::time::timeout(Duration::from_secs(100), join_all(results)) => results.unwrap(),
    }
}

async fn authenticate(
    server: &ApiServer,
    app_id: &str,
    namespace: &str,
    token: &str,
) -> Result<Grant> {
    authenticate_all(server, &[(app_id, namespace, token, 1)])
        .await
        .remove(0)
}

fn assert_rejected(result: Result<Grant>, expected: &str) {
    let error = result.unwrap_err().to_string();
    assert!(error.starts_with(expected), "{error}");
}

#[tokio::test]
async fn grants_identity_from_pod_and_configuration() {
    let server = cluster(Some(pod("appconfig")), &accepted());
    let grant = authenticate(&server, "cart", "shop", TOKEN).await.unwrap();
    assert_eq!(grant.trust_domain.as_str(), "corp");
    let expected = json!([
        {"role": "daprd", "containerName": "daprd", "image": "d", "digest": "sha256:1"},
        {"role": "app", "containerName": "app", "image": "a"},
    ]);
    assert_eq!(serde_json::to_value(&grant.images).unwrap(), expected);
    let audiences = ["dapr.io/sentry", SENTRY];
    let expected = json!({"token": TOKEN, "audiences": audiences});
    assert_eq!(reviews(&server)[0].body["spec"], expected);
}

#[tokio::test]
async fn rejects_mismatched_app_id_and_namespace() {
    let server = cluster(Some(pod("appconfig")), &accepted());
    for (app_id, namespace, expected) in [
        ("other", "shop", "app-id mismatch"),
        ("cart", "else", "namespace mismatch"),
        ("a.b", "shop", "invalid request"),
    ] {
        assert_rejected(
            authenticate(&server, app_id, namespace, TOKEN).await,
            expected,
        );
    }
    assert_eq!(
        reviews(&server).len(),
        2,
        "a malformed request must not cause a TokenReview"
    );
}

#[tokio::test]
async fn rejects_invalid_tokens_without_token_review() {
    let server = cluster(Some(pod("appconfig")), &accepted());
    for token in [
        "garbage",
        r#"{"kubernetes.io":{"pod":{"name":"pod-1"}},"aud":["vault"]}"#,
        r#"{"kubernetes.io":{"pod":{"name":"pod-1"}},"exp":1500000000}"#,
        r#"{"kubernetes.io":{"pod":{"name":"../../../secrets"}}}"#,
    ] {
        assert!(authenticate(&server, "cart", "shop", token).await.is_err());
    }
    assert!(reviews(&server).is_empty());
}

/// Checks that a pod is rejected if its Configuration does not exist. Pod annotations are
/// untrusted, so a Configuration name must not allow path traversal into another namespace.
#[tokio::test]
async fn rejects_pod_whose_configuration_is_missing() {
    for name in ["lost", "../../bank/configurations/appconfig"] {
        let server = cluster(Some(pod(name)), &accepted());
        let result = authenticate(&server, "cart", "shop", TOKEN).await;
        assert_rejected(result, "failed to get configuration");
        let requests = server.take_requests();
        assert!(requests.iter().all(|request| !request.path.contains("..")));
    }
}

#[tokio::test]
async fn fetches_pod_that_is_not_watched() {
    let mut pod = pod("appconfig");
    let server = cluster(None, &accepted());
    let missing = authenticate(&server, "cart", "shop", TOKEN).await;
    assert_rejected(missing, "failed to get pod of identity");
    pod["metadata"]["labels"] = json!(null);
    server.put(PODS, pod);
    authenticate(&server, "cart", "shop", TOKEN).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn rejects_request_when_token_review_fails() {
    let server = cluster(None, &json!({"authenticated": false}));
    let unknown = authenticate(&server, "cart", "shop", TOKEN).await;
    assert!(!unknown.as_ref().unwrap_err().is::<Unavailable>());
    assert_rejected(unknown, "authentication failed");
    server.react(|request| {
        let forbidden = Reaction::Reject {
            code: 403,
            retry_after: None,
        };
        is_review(request).then_some(forbidden)
    });
    let result = authenticate(&server, "cart", "shop", TOKEN).await;
    assert!(result.as_ref().unwrap_err().is::<Unavailable>());
    assert_rejected(result, "token review failed");
}

/// A starting API server returns 403 for about a second.
#[tokio::test(start_paused = true)]
async fn authenticates_despite_a_transient_error() {
    for path in ["/tokenreviews", "/configurations/"] {
        let server = cluster(Some(pod("appconfig")), &accepted());
        let started = Instant::now() + Duration::from_secs(1);
        server.react(move |request| {
            if request.path.contains(path) && Instant::now() < started {
                return Some(Reaction::Respond(403, json!({"code": 403})));
            }
            let review = json!({"status": accepted()});
            is_review(request).then_some(Reaction::Respond(201, review))
        });
        authenticate(&server, "cart", "shop", TOKEN).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn flood_from_one_address_does_not_delay_others() {
    let server = cluster(Some(pod("appconfig")), &accepted());
    // Each review takes longer than the timeout for getting a review slot.
    server.react(|request| is_review(request).then_some(Reaction::Delay(Duration::from_secs(40))));
    let mut calls = [("cart", "shop", TOKEN, 1); 6];
    calls[5].3 = 2;
    let results = authenticate_all(&server, &calls).await;
    let busy = results.into_iter().map(|result| {
        let message = result.err().map(|error| error.to_string());
        message.is_some_and(|text| text.contains("too many concurrent requests"))
    });
    let busy: Vec<_> = busy.collect();
    assert_eq!(busy, [false, false, false, false, true, false]);
}

/// daprd gives up after three seconds. A pod without the label of sidecars is not in the cache.
#[rstest]
#[case::cached_pod_with_configuration("appconfig", json!({"dapr.io/sidecar-injected": "true"}))]
#[case::uncached_pod("", json!({}))]
#[tokio::test(start_paused = true)]
async fn waits_for_one_round_trip_to_a_slow_api_server(
    #[case] configuration: &str,
    #[case] labels: Value,
) {
    const ROUND_TRIP: Duration = Duration::from_millis(2500);
    let mut pod = pod(configuration);
    pod["metadata"]["labels"] = labels;
    let server = cluster(Some(pod), &accepted());
    server.react(|request| {
        let review = Reaction::Respond(201, json!({"status": accepted()}));
        let response = is_review(request).then_some(review);
        let is_watch = request.path.ends_with("/pods");
        (!is_watch).then(|| Reaction::Later(sleep(ROUND_TRIP).map(|()| response).boxed()))
    });
    let start = Instant::now();
    authenticate(&server, "cart", "shop", TOKEN).await.unwrap();
    assert_eq!(start.elapsed().as_secs(), ROUND_TRIP.as_secs());
}
