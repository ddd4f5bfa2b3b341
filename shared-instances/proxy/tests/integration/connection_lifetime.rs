use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use http::Request;
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http2;
use hyper_util::rt::TokioIo;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    sync::Notify,
    task::JoinHandle,
};
use trilby_net::http2::Windows;
use trilby_proxy::server::ConnectionLifetime;

use crate::{
    backend::{Backend, reply},
    client::{Caller, Http},
    setup::{forwarder_for, guarding, no_max_age, open_guard, until},
};

type Sender = http2::SendRequest<Full<Bytes>>;

/// Opens an HTTP/2 connection. The returned task finishes when the connection closes.
async fn connect(to: std::net::SocketAddr) -> (Sender, JoinHandle<hyper::Result<()>>) {
    let stream = TokioIo::new(TcpStream::connect(to).await.unwrap());
    let handshake = Windows::CLIENT.client_connection().handshake(stream).await;
    let (sender, connection) = handshake.unwrap();
    (sender, tokio::spawn(connection))
}

fn request(path: &str) -> Request<Full<Bytes>> {
    let uri = format!("http://daprd{path}");
    Request::builder().uri(uri).body(Full::default()).unwrap()
}

fn aged(max_age: Duration) -> ConnectionLifetime {
    ConnectionLifetime {
        max_age,
        ..no_max_age()
    }
}

#[tokio::test]
async fn expired_http2_connection_closes_after_its_calls_complete() {
    let go = Arc::new(Notify::new());
    let daprd = Backend::slow(&go, "late").await;
    let age = Duration::from_millis(100);
    let address = guarding(open_guard(), daprd.address, aged(age)).await;
    let (mut sender, connection) = connect(address).await;
    let call = sender.send_request(request("/slow"));
    let call = tokio::spawn(call);
    until("the call arrives", async || daprd.requests().len() == 1).await;
    let another = async || sender.clone().send_request(request("/another")).await;
    until("the server sends GOAWAY", async || another().await.is_err()).await;
    // The call in flight is not aborted.
    go.notify_one();
    let response = call
        .await
        .unwrap()
        .unwrap()
        .into_body()
        .collect()
        .await
        .unwrap();
    assert_eq!(response.to_bytes(), "late");
    until("the connection closes", async || connection.is_finished()).await;
}

#[tokio::test]
async fn connection_of_a_workflow_worker_closes_only_when_the_proxy_drains() {
    let daprd = Backend::echo().await;
    let lifetime = aged(Duration::from_millis(500));
    let address = guarding(open_guard(), daprd.address, lifetime.clone()).await;
    let (mut worker, connection) = connect(address).await;
    let mut stream = request("/TaskHubSidecarService/GetWorkItems");
    let grpc = "application/grpc".parse().unwrap();
    stream.headers_mut().insert("content-type", grpc);
    worker.send_request(stream).await.unwrap();
    // Two younger connections expire in turn, so the worker's connection is past its maximum age.
    for _ in 0..2 {
        let (mut other, connection) = connect(address).await;
        other.send_request(request("/")).await.unwrap();
        connection.await.unwrap().unwrap();
    }
    worker.send_request(request("/result")).await.unwrap();
    lifetime.draining.cancel();
    until("the connection closes", async || connection.is_finished()).await;
}

#[tokio::test]
async fn expired_http1_connection_closes_with_next_response() {
    let daprd = Backend::echo().await;
    let address = guarding(
        open_guard(),
        daprd.address,
        aged(Duration::from_millis(100)),
    )
    .await;
    let caller = Caller::new(address, Http::One);
    assert!(caller.get("/").await.headers.get("connection").is_none());
    tokio::time::sleep(Duration::from_millis(150)).await;
    assert_eq!(caller.get("/").await.headers["connection"], "close");
    assert!(
        caller.get("/").await.headers.get("connection").is_none(),
        "the next request uses a new connection"
    );
}

#[tokio::test(start_paused = true)]
async fn closes_connection_with_incomplete_headers() {
    let address = guarding(open_guard(), Backend::echo().await.address, no_max_age()).await;
    let mut slow = TcpStream::connect(address).await.unwrap();
    slow.write_all(b"GET / HTTP/1.1\r\nhost:").await.unwrap();
    let mut byte = [0; 1];
    let end = tokio::time::timeout(Duration::from_hours(1), slow.read(&mut byte));
    assert_eq!(end.await.unwrap().unwrap_or(0), 0);
}

#[tokio::test(start_paused = true)]
async fn closes_http2_connection_without_requests() {
    let address = guarding(open_guard(), Backend::echo().await.address, no_max_age()).await;
    let (_sender, connection) = connect(address).await;
    let end = tokio::time::timeout(Duration::from_hours(1), connection);
    end.await.unwrap().unwrap().unwrap();
}

#[tokio::test]
async fn drain_closes_existing_connections_and_serves_new_ones() {
    let daprd = Backend::echo().await;
    let lifetime = no_max_age();
    let address = guarding(open_guard(), daprd.address, lifetime.clone()).await;
    let (mut sender, connection) = connect(address).await;
    sender.send_request(request("/")).await.unwrap();
    let caller = Caller::new(address, Http::One);
    caller.get("/").await;
    lifetime.draining.cancel();
    connection.await.unwrap().unwrap();
    until("the old connection is closed", async || {
        caller.get("/").await.headers.get("connection").is_some()
    })
    .await;
    assert_eq!(
        caller.get("/").await.status,
        207,
        "new connections are still served"
    );
}

#[tokio::test]
async fn shutdown_lets_calls_in_flight_complete() {
    let go = Arc::new(Notify::new());
    let waits = go.clone();
    let backend = Backend::start(move |_| {
        let waits = waits.clone();
        async move {
            waits.notified().await;
            reply(200, "late")
        }
    })
    .await;
    let proxy = forwarder_for(&[backend.address]).await;
    let caller = Caller::new(proxy.address, Http::One);
    let call = tokio::spawn(async move { caller.get("/").await });
    until("the call arrives", async || backend.requests().len() == 1).await;
    proxy.stopping.cancel();
    until("the listener is closed", async || {
        TcpStream::connect(proxy.address).await.is_err()
    })
    .await;
    go.notify_one();
    assert_eq!(call.await.unwrap().body, "late");
}
