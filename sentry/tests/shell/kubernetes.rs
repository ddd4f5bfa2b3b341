//! The kubernetes validator against an API server in memory.

use std::{net::IpAddr, sync::Arc, time::Duration};

use anyhow::Result;
use futures::future::join_all;
use serde_json::{Value, json};
use trilby_faults::{ApiServer, Reaction, Request};
use trilby_identity_core::{SpiffeId, TrustDomain};
use trilby_sentry::kubernetes::{Kubernetes, Pods};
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

/// A cluster with this pod, if any, which reviews tokens so.
fn cluster(pod: Option<Value>, review: &Value) -> ApiServer {
    let (server, review) = (ApiServer::new(), review.clone());
    server.react(move |request| {
        let answer = Reaction::Answer(201, json!({"status": review}));
        is_review(request).then_some(answer)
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

/// All of them ask at once: app ID, namespace, token, address.
async fn ask_all(server: &ApiServer, calls: &[(&str, &str, &str, u8)]) -> Vec<Result<Grant>> {
    let pods = Arc::new(Pods::new(server.client(), namespaces()));
    let own = ControlPlane {
        namespace: "dapr-system".to_owned(),
        trust_domain: TrustDomain::new("cluster.local").unwrap(),
    };
    let id = SpiffeId::new(SENTRY).unwrap();
    let validator = &Kubernetes::new(server.client(), Arc::clone(&pods), own, &id);
    let answers = calls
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
        () = pods.run() => unreachable!("the watch never ends"),
        answers = tokio::time::timeout(Duration::from_secs(100), join_all(answers)) => answers.unwrap(),
    }
}

async fn ask(server: &ApiServer, app_id: &str, namespace: &str, token: &str) -> Result<Grant> {
    ask_all(server, &[(app_id, namespace, token, 1)])
        .await
        .remove(0)
}

fn assert_refused(answer: Result<Grant>, expected: &str) {
    let refused = answer.unwrap_err().to_string();
    assert!(refused.starts_with(expected), "{refused}");
}

#[tokio::test]
async fn grants_what_pod_and_configuration_say() {
    let server = cluster(Some(pod("appconfig")), &accepted());
    let grant = ask(&server, "cart", "shop", TOKEN).await.unwrap();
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
async fn refuses_other_ids_and_namespaces() {
    let server = cluster(Some(pod("appconfig")), &accepted());
    for (app_id, namespace, expected) in [
        ("other", "shop", "app-id mismatch"),
        ("cart", "else", "namespace mismatch"),
        ("a.b", "shop", "invalid request"),
    ] {
        assert_refused(ask(&server, app_id, namespace, TOKEN).await, expected);
    }
    assert_eq!(reviews(&server).len(), 2, "a flawed call costs nothing");
}

#[tokio::test]
async fn a_token_that_cannot_pass_costs_the_api_server_nothing() {
    let server = cluster(Some(pod("appconfig")), &accepted());
    for token in [
        "garbage",
        r#"{"kubernetes.io":{"pod":{"name":"pod-1"}},"aud":["vault"]}"#,
        r#"{"kubernetes.io":{"pod":{"name":"pod-1"}},"exp":1500000000}"#,
        r#"{"kubernetes.io":{"pod":{"name":"../../../secrets"}}}"#,
    ] {
        assert!(ask(&server, "cart", "shop", token).await.is_err());
    }
    assert!(reviews(&server).is_empty());
}

/// Whoever makes a pod chooses what its annotations say; that is no path into another namespace.
#[tokio::test]
async fn refuses_a_pod_whose_configuration_is_missing() {
    for name in ["lost", "../../bank/configurations/appconfig"] {
        let server = cluster(Some(pod(name)), &accepted());
        let refused = ask(&server, "cart", "shop", TOKEN).await;
        assert_refused(refused, "failed to get configuration");
        let requests = server.take_requests();
        assert!(requests.iter().all(|request| !request.path.contains("..")));
    }
}

#[tokio::test]
async fn reads_a_pod_that_the_watch_does_not_bring() {
    let (mut pod, server) = (pod("appconfig"), cluster(None, &accepted()));
    let missing = ask(&server, "cart", "shop", TOKEN).await;
    assert_refused(missing, "failed to get pod of identity");
    pod["metadata"]["labels"] = json!(null);
    server.put(PODS, pod);
    ask(&server, "cart", "shop", TOKEN).await.unwrap();
}

#[tokio::test]
async fn refuses_when_the_api_server_does() {
    let server = cluster(None, &json!({"authenticated": false}));
    let unknown = ask(&server, "cart", "shop", TOKEN).await;
    assert_refused(unknown, "authentication failed");
    server.react(|request| {
        let refused = Reaction::Refuse {
            code: 403,
            retry_after: None,
        };
        is_review(request).then_some(refused)
    });
    let refused = ask(&server, "cart", "shop", TOKEN).await;
    assert_refused(refused, "token review failed");
}

#[tokio::test(start_paused = true)]
async fn a_flood_from_one_address_holds_up_no_other() {
    let server = cluster(Some(pod("appconfig")), &accepted());
    // Each review takes longer than a caller waits for its turn.
    server.react(|request| is_review(request).then_some(Reaction::Delay(Duration::from_secs(40))));
    let mut calls = [("cart", "shop", TOKEN, 1); 6];
    calls[5].3 = 2;
    let answers = ask_all(&server, &calls).await;
    let busy = answers.into_iter().map(|answer| {
        let refused = answer.err().map(|error| error.to_string());
        refused.is_some_and(|text| text.contains("too many tokens"))
    });
    let busy: Vec<_> = busy.collect();
    assert_eq!(busy, [false, false, false, false, true, false]);
}
