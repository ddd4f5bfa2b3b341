//! Tests that no limit refuses the result of a workflow's work item.

use std::sync::Arc;

use futures::future::join_all;
use http::Request;
use hyper::body::Incoming;
use rstest::rstest;
use tokio::{sync::Notify, time::timeout};
use trilby_crds::api_key::Limits;
use trilby_proxy::guard;
use trilby_proxy_core::{keys::Grant, limits::Bounds};

use crate::{
    backend::{Backend, reply},
    client::{Caller, FullResponse, Http},
    hosted::{HTTP_APP, HostedProxy, grant},
    setup::{DEADLINE, forwarder_for, guarding, no_max_age, open_guard, until},
};

const EMPTY_MESSAGE: &[u8] = &[0; 5];

async fn call(caller: &Caller, method: &str) -> FullResponse {
    let path = format!("/TaskHubSidecarService/{method}");
    let headers = [
        ("content-type", "application/grpc"),
        ("dapr-api-token", "key"),
    ];
    caller.call("POST", &path, &headers, EMPTY_MESSAGE).await
}

#[rstest]
#[case("CompleteActivityTask")]
#[case("CompleteWorkflowTask")]
#[case("CompleteOrchestratorTask")]
#[tokio::test]
async fn results_of_a_key_all_arrive_and_leave_its_other_calls_alone(#[case] method: &str) {
    let daprd = Backend::echo().await;
    let proxy = HostedProxy::start("pod", daprd.address, HTTP_APP, &forwarder_for(&[]).await);
    let limits = Limits::default();
    proxy.set_keys([Grant {
        limits,
        ..grant("key")
    }]);
    let worker = Caller::new(proxy.address, Http::Two);
    let results = join_all((0..300).map(|_| call(&worker, method)));
    let meanwhile = async {
        until("the burst has passed", async || {
            daprd.requests().len() >= 100
        })
        .await;
        call(&worker, "GetInstance").await
    };
    let (results, other) = tokio::join!(results, meanwhile);
    for response in results.iter().chain([&other]) {
        assert_eq!(response.body, EMPTY_MESSAGE, "{response:?}");
    }
}

#[tokio::test]
async fn result_of_a_pod_passes_while_the_pod_is_at_its_limit() {
    let go = Arc::new(Notify::new());
    let daprd = Backend::slow(&go, "accepted").await;
    let bounds = Bounds {
        connections: 10,
        requests: 1,
    };
    let settings = guard::Settings {
        bounds,
        ..open_guard()
    };
    let address = guarding(settings, daprd.address, no_max_age()).await;
    let waiting = Caller::new(address, Http::Two);
    let worker = Caller::new(address, Http::Two);
    let meanwhile = async {
        until("the slow call has arrived", async || {
            !daprd.requests().is_empty()
        })
        .await;
        assert_eq!(
            call(&worker, "GetInstance").await.headers["grpc-status"],
            "8"
        );
        assert_eq!(call(&worker, "CompleteActivityTask").await.body, "accepted");
        go.notify_one();
    };
    tokio::join!(waiting.get("/slow"), meanwhile);
}

#[tokio::test]
async fn calls_that_wait_for_workflows_leave_streams_for_results() {
    let daprd = Backend::start(async |request: Request<Incoming>| {
        if request.uri().path().contains("WaitFor") {
            std::future::pending::<()>().await;
        }
        reply(200, "accepted")
    });
    let daprd = daprd.await;
    let address = guarding(open_guard(), daprd.address, no_max_age()).await;
    let client = Caller::new(address, Http::Two);
    let waiting = join_all((0..100).map(|_| call(&client, "WaitForInstanceCompletion")));
    let result = async {
        until("the calls wait", async || daprd.requests().len() >= 90).await;
        timeout(DEADLINE, call(&client, "CompleteActivityTask")).await
    };
    tokio::select! {
        _ = waiting => unreachable!("the workflows never complete"),
        result = result => assert_eq!(result.unwrap().body, "accepted"),
    }
}
