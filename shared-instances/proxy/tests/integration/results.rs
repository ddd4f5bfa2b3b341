//! Tests that no limit refuses the result of a workflow's work item.

use std::{sync::Arc, time::Duration};

use axum::body::Body;
use bytes::Bytes;
use futures::{channel::mpsc, future::join_all, stream};
use http::{Request, Response};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Incoming;
use rstest::rstest;
use tokio::{
    sync::Notify,
    task::JoinHandle,
    time::{self, timeout},
};
use trilby_crds::api_key::Limits;
use trilby_net::http2::Windows;
use trilby_proxy::guard;
use trilby_proxy_core::{keys::Grant, limits::Bounds};

use crate::{
    backend::{Backend, reply},
    client::{Caller, FullResponse, Http},
    hosted::{HTTP_APP, HostedProxy, grant},
    setup::{DEADLINE, forwarder_for, guarding, no_max_age, open_guard, until},
};

const EMPTY_MESSAGE: &[u8] = &[0; 5];
/// Number of results that a key sends to daprd at once.
const SLOTS: usize = 32;

/// A result whose body is sent through a channel.
struct Upload {
    body: mpsc::UnboundedSender<Result<Bytes, !>>,
    response: JoinHandle<Response<Incoming>>,
}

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

async fn key_port(daprd: &Backend) -> HostedProxy {
    let proxy = HostedProxy::start("pod", daprd.address, HTTP_APP, &forwarder_for(&[]).await);
    proxy.set_keys([grant("key")]);
    proxy
}

/// Starts a daprd that responds after it has read the whole request.
async fn reading_daprd() -> Backend {
    Backend::start(
        async |request: Request<Incoming>| match request.into_body().collect().await {
            Ok(_) => reply(200, "accepted"),
            Err(_) => reply(400, "cut off"),
        },
    )
    .await
}

/// Starts `count` results that send only their first byte, and waits until daprd has seen them.
async fn stall(count: usize, proxy: &HostedProxy, daprd: &Backend) -> Vec<Upload> {
    let client = Windows::CLIENT.client().http2_only(true).build_http();
    let address = proxy.address;
    let start = |_| {
        let (body, chunks) = mpsc::unbounded();
        body.unbounded_send(Ok(Bytes::from_static(&[0]))).unwrap();
        let url = format!("http://{address}/TaskHubSidecarService/CompleteActivityTask");
        let request = Request::post(url)
            .header("content-type", "application/grpc")
            .header("dapr-api-token", "key");
        let response = client.request(request.body(Body::from_stream(chunks)).unwrap());
        let response = tokio::spawn(async { response.await.unwrap() });
        Upload { body, response }
    };
    let uploads = (0..count).map(start).collect();
    until("the uploads have begun", async || {
        daprd.requests().len() == count
    })
    .await;
    // Let the last first byte reach the proxy.
    assert_eq!(
        call(&Caller::new(address, Http::Two), "GetInstance")
            .await
            .body,
        "accepted"
    );
    uploads
}

async fn pass_the_read_timeout() {
    time::pause();
    time::advance(Duration::from_secs(31)).await;
    time::resume();
}

#[tokio::test]
async fn uploads_continue_after_their_link_has_recovered() {
    let daprd = reading_daprd().await;
    let proxy = key_port(&daprd).await;
    let uploads = stall(SLOTS, &proxy, &daprd).await;
    pass_the_read_timeout().await;
    for Upload { body, response } in uploads {
        body.unbounded_send(Ok(Bytes::from_static(&[0; 4])))
            .unwrap();
        drop(body);
        let response = timeout(DEADLINE, response).await.unwrap().unwrap();
        assert_eq!(response.collect().await.unwrap().to_bytes(), "accepted");
    }
}

#[tokio::test]
async fn unfinished_responses_hold_no_slots() {
    let daprd =
        Backend::start(async |_| Response::new(StreamBody::new(stream::pending()).boxed())).await;
    let proxy = key_port(&daprd).await;
    let worker = Caller::new(proxy.address, Http::Two);
    let headers = [
        ("content-type", "application/grpc"),
        ("dapr-api-token", "key"),
    ];
    let path = "/TaskHubSidecarService/CompleteActivityTask";
    let results = (0..=SLOTS).map(|_| worker.send("POST", path, &headers, EMPTY_MESSAGE));
    timeout(DEADLINE, join_all(results)).await.unwrap();
    assert_eq!(daprd.requests().len(), SLOTS + 1);
}
