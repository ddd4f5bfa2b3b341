use std::{sync::Arc, time::Duration};

use futures::{StreamExt, stream};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    sync::Notify,
    time::timeout,
};
use trilby_proxy::guard;
use trilby_proxy_core::limits::Bounds;

use crate::{
    backend::Backend,
    client::{Caller, Http},
    setup::{DEADLINE, guarding, guarding_at, no_max_age, open_guard, port, until},
};

fn bounded(connections: u32, requests: u32) -> guard::Settings {
    let bounds = Bounds {
        connections,
        requests,
    };
    guard::Settings {
        bounds,
        ..open_guard()
    }
}

#[tokio::test]
async fn connection_limit_applies_per_client() {
    let address = guarding(bounded(50, 10), Backend::echo().await.address, no_max_age()).await;
    // More connections could exceed the host's limits, and would not test anything more.
    let mut streams: Vec<TcpStream> = stream::iter(0..500)
        .map(|_| async { TcpStream::connect(address).await.unwrap() })
        .buffered(50)
        .collect()
        .await;
    let mut closed = 0;
    // The first 50 connections were accepted and stay open.
    for stream in &mut streams[50..] {
        closed += usize::from(stream.read(&mut [0; 1]).await.is_ok_and(|read| read == 0));
    }
    assert_eq!(closed, 450);
    let other = Caller::from(address, Http::Two, Some([127, 0, 0, 2]));
    assert_eq!(other.get("/").await.status, 207);
}

#[tokio::test]
async fn connection_storm_does_not_block_other_clients() {
    let address = guarding(bounded(50, 10), Backend::echo().await.address, no_max_age()).await;
    let storm = tokio::spawn(async move {
        // Keep only the accepted connections, because the host may not allow 2,000 open at the same
        // time.
        let open = |_| async move {
            let mut stream = TcpStream::connect(address).await.unwrap();
            // The guard may already have closed the connection.
            let _ = stream.write_all(b"GET / HTTP/1.1\r\nhost: a\r\n\r\n").await;
            let read_result = stream.read(&mut [0; 1]).await;
            matches!(read_result, Ok(1)).then_some(stream)
        };
        let streams = stream::iter(0..2_000).map(open).buffer_unordered(200);
        let accepted: Vec<TcpStream> = streams.filter_map(async |stream| stream).collect().await;
        accepted.len()
    });
    let other = Caller::from(address, Http::Two, Some([127, 0, 0, 2]));
    let mut responses = 0;
    while !storm.is_finished() {
        let response = timeout(DEADLINE, other.get("/")).await;
        assert_eq!(response.unwrap().status, 207);
        responses += 1;
    }
    assert_eq!(storm.await.unwrap(), 50);
    assert!(responses > 10, "{responses}");
}

#[tokio::test]
async fn evicts_idle_connections_but_not_calls_in_flight() {
    let go = Arc::new(Notify::new());
    let daprd = Backend::slow(&go, "late").await;
    let address = guarding_at(port(8), open_guard(), daprd.address, no_max_age(), None);
    let mut silent = vec![TcpStream::connect(address).await.unwrap()];
    let caller = Caller::new(address, Http::One);
    let call = tokio::spawn(async move { caller.get("/slow").await });
    until("the call arrives", async || daprd.requests().len() == 1).await;
    for _ in 0..50 {
        silent.push(TcpStream::connect(address).await.unwrap());
    }
    let mut byte = [0; 1];
    let oldest = timeout(DEADLINE, silent[0].read(&mut byte)).await;
    assert_eq!(oldest.unwrap().unwrap_or(0), 0);
    let other = Caller::from(address, Http::Two, Some([127, 0, 0, 2]));
    assert_eq!(other.get("/").await.status, 200);
    go.notify_one();
    assert_eq!(call.await.unwrap().body, "late");
}

#[tokio::test]
async fn closed_connection_frees_client_quota() {
    let address = guarding(bounded(1, 10), Backend::echo().await.address, no_max_age()).await;
    let first = TcpStream::connect(address).await.unwrap();
    let mut refused = TcpStream::connect(address).await.unwrap();
    assert_eq!(refused.read(&mut [0; 1]).await.unwrap(), 0);
    drop(first);
    until("a new connection is accepted", async || {
        let mut stream = TcpStream::connect(address).await.unwrap();
        let mut byte = [0; 1];
        let read = stream.read(&mut byte);
        tokio::time::timeout(Duration::from_millis(50), read)
            .await
            .is_err()
    })
    .await;
}

#[tokio::test]
async fn request_limit_applies_per_client() {
    let go = Arc::new(Notify::new());
    let daprd = Backend::slow(&go, "done").await;
    let address = guarding(bounded(50, 2), daprd.address, no_max_age()).await;
    let noisy = Caller::new(address, Http::One);
    let running: Vec<_> = (0..2)
        .map(|_| {
            let noisy = noisy.clone();
            tokio::spawn(async move { noisy.get("/slow").await })
        })
        .collect();
    until("both requests arrive", async || daprd.requests().len() == 2).await;
    let response = noisy.get("/fast").await;
    assert_eq!(
        (response.status.as_u16(), &response.headers["retry-after"]),
        (429, &"1".parse().unwrap())
    );
    let grpc = [("content-type", "application/grpc")];
    let response = noisy.call("POST", "/fast", &grpc, "").await;
    assert_eq!(response.headers["grpc-status"], "8");
    let quiet = Caller::from(address, Http::One, Some([127, 0, 0, 2]));
    assert_eq!(quiet.get("/fast").await.status, 200);
    go.notify_waiters();
    for call in running {
        assert_eq!(call.await.unwrap().status, 200);
    }
    assert_eq!(noisy.get("/fast").await.status, 200);
}
