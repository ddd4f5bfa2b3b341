//! Tests of the pods that give an app access to a Configuration, and of the cost of a denial.

use std::time::Duration;

use futures::future::join_all;
use rstest::rstest;
use serde_json::{Value, json};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tonic::Code;
use trilby_fake_kube::ApiServer;
use trilby_model::Kind;
use trilby_operator::{Caches, api::Api};
use trilby_proto::operator::v1::{GetConfigurationRequest, operator_server::Operator};

use crate::api::{APP, pod, request, resource};

const PODS: &str = "/api/v1/pods";

/// Starts the API with the Configuration `mine`. Does not wait for the watches.
#[expect(
    clippy::disallowed_methods,
    reason = "tests have no `Process` to spawn tasks on"
)]
fn start(server: &ApiServer) -> Api {
    let caches = Caches::new(&server.client(), None);
    let configuration = resource(Kind::Configuration, "mine", json!({}));
    let store = caches.stores.of(Kind::Configuration);
    store.reset(vec![configuration]);
    tokio::spawn(caches.clone().follow_secrets_and_pods());
    let stopping = CancellationToken::new();
    Api::new(caches, &server.client(), "dapr-system", stopping)
}

fn injected_pod(configuration: &str, phase: &str) -> Value {
    let mut pod = pod("shop", "p", configuration);
    pod["metadata"]["labels"] = json!({"dapr.io/app-id": "app"});
    pod["status"] = json!({"phase": phase});
    pod
}

async fn get(api: &Api) -> Code {
    let message = GetConfigurationRequest {
        namespace: "shop".into(),
        name: "mine".into(),
    };
    let response = api.get_configuration(request(Some(APP), 1, message)).await;
    response.map_or_else(|status| status.code(), |_| Code::Ok)
}

/// Without a delay, the first request finds the pod in a list instead of the watch.
#[rstest]
#[tokio::test(start_paused = true)]
async fn terminated_pod_loses_its_configuration(
    #[values("Succeeded", "Failed")] phase: &str,
    #[values(Duration::ZERO, Duration::from_mins(1))] delay: Duration,
) {
    let server = ApiServer::new();
    let api = start(&server);
    if !delay.is_zero() {
        sleep(delay).await;
    }
    server.put(PODS, injected_pod("mine", "Running"));
    assert_eq!(get(&api).await, Code::Ok);
    server.put(PODS, injected_pod("mine", phase));
    sleep(Duration::from_secs(1)).await;
    assert_eq!(get(&api).await, Code::PermissionDenied);
}

#[tokio::test(start_paused = true)]
async fn hand_written_sidecar_gets_its_configuration_from_a_new_operator() {
    let server = ApiServer::new();
    server.put(PODS, pod("shop", "p", "mine"));
    assert_eq!(get(&start(&server)).await, Code::Ok);
}

#[tokio::test(start_paused = true)]
async fn denied_requests_cause_one_list_of_the_apps_pods_per_second() {
    let server = ApiServer::new();
    let api = start(&server);
    sleep(Duration::from_mins(1)).await;
    server.take_requests();
    for _ in 0..100 {
        let codes = join_all([get(&api), get(&api)]).await;
        assert_eq!(codes, [Code::PermissionDenied; 2]);
        sleep(Duration::from_millis(24)).await;
    }
    let mut lists = server.take_requests();
    lists.retain(|request| !request.is_watch());
    assert_eq!(lists.len(), 3, "{lists:?}");
    for list in lists {
        assert_eq!(list.path, "/api/v1/namespaces/shop/pods");
        assert_eq!(list.query["labelSelector"], "dapr.io/app-id=app");
    }
}

#[tokio::test(start_paused = true)]
async fn denied_request_of_a_known_app_causes_no_list() {
    let server = ApiServer::new();
    server.put(PODS, injected_pod("other", "Running"));
    let api = start(&server);
    sleep(Duration::from_mins(1)).await;
    server.take_requests();
    assert_eq!(get(&api).await, Code::PermissionDenied);
    let mut lists = server.take_requests();
    lists.retain(|request| !request.is_watch());
    assert!(lists.is_empty(), "{lists:?}");
}
