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
    setup::{DEADLINE, guarding, guarding_at, no_end, open_guard, port, until},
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
async fn connections_of_one_client_take_none_from_another() {
    let address = guarding(bounded(50, 10), Backend::echo().await.address, no_end()).await;
    // More than the machine lets us open at once would not show more.
    let mut streams: Vec<TcpStream> = stream::iter(0..500)
        .map(|_| async { TcpStream::connect(address).await.unwrap() })
        .buffered(50)
        .collect()
        .await;
    let mut closed = 0;
    // Those that were let in stay.
    for stream in &mut streams[50..] {
        closed += usize::from(stream.read(&mut [0; 1]).await.is_ok_and(|read| read == 0));
    }
    assert_eq!(closed, 450);
    let other = Caller::from(address, Http::Two, Some([127, 0, 0, 2]));
    assert_eq!(other.get("/").await.status, 207);
}

#[tokio::test]
async fn a_storm_of_connections_leaves_others_their_answers() {
    let address = guarding(bounded(50, 10), Backend::echo().await.address, no_end()).await;
    let storm = tokio::spawn(async move {
        // Those that are let in stay; the machine has no room for all the others at once.
        let open = |_| async move {
            let mut stream = TcpStream::connect(address).await.unwrap();
            // It may be closed already.
            let _ = stream.write_all(b"GET / HTTP/1.1\r\nhost: a\r\n\r\n").await;
            let answered = stream.read(&mut [0; 1]).await;
            matches!(answered, Ok(1)).then_some(stream)
        };
        let streams = stream::iter(0..2_000).map(open).buffer_unordered(200);
        let inside: Vec<TcpStream> = streams.filter_map(async |stream| stream).collect().await;
        inside.len()
    });
    let other = Caller::from(address, Http::Two, Some([127, 0, 0, 2]));
    let mut answers = 0;
    while !storm.is_finished() {
        let answer = timeout(DEADLINE, other.get("/")).await;
        assert_eq!(answer.unwrap().status, 207);
        answers += 1;
    }
    assert_eq!(storm.await.unwrap(), 50);
    assert!(answers > 10, "{answers}");
}

#[tokio::test]
async fn silent_connections_give_way_to_others_and_calls_do_not() {
    let go = Arc::new(Notify::new());
    let daprd = Backend::slow(&go, "late").await;
    let address = guarding_at(port(8), open_guard(), daprd.address, no_end(), None);
    let mut silent = vec![TcpStream::connect(address).await.unwrap()];
    let caller = Caller::new(address, Http::One);
    let call = tokio::spawn(async move { caller.get("/slow").await });
    until("the call", async || daprd.asked().len() == 1).await;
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
async fn a_client_that_left_may_come_again() {
    let address = guarding(bounded(1, 10), Backend::echo().await.address, no_end()).await;
    let first = TcpStream::connect(address).await.unwrap();
    let mut refused = TcpStream::connect(address).await.unwrap();
    assert_eq!(refused.read(&mut [0; 1]).await.unwrap(), 0);
    drop(first);
    until("another connection", async || {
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
async fn requests_of_one_client_take_none_from_another() {
    let go = Arc::new(Notify::new());
    let daprd = Backend::slow(&go, "done").await;
    let address = guarding(bounded(50, 2), daprd.address, no_end()).await;
    let noisy = Caller::new(address, Http::One);
    let running: Vec<_> = (0..2)
        .map(|_| {
            let noisy = noisy.clone();
            tokio::spawn(async move { noisy.get("/slow").await })
        })
        .collect();
    until("both requests", async || daprd.asked().len() == 2).await;
    let answer = noisy.get("/fast").await;
    assert_eq!(
        (answer.status.as_u16(), &answer.headers["retry-after"]),
        (429, &"1".parse().unwrap())
    );
    let grpc = [("content-type", "application/grpc")];
    let answer = noisy.call("POST", "/fast", &grpc, "").await;
    assert_eq!(answer.headers["grpc-status"], "8");
    let quiet = Caller::from(address, Http::One, Some([127, 0, 0, 2]));
    assert_eq!(quiet.get("/fast").await.status, 200);
    go.notify_waiters();
    for call in running {
        assert_eq!(call.await.unwrap().status, 200);
    }
    assert_eq!(noisy.get("/fast").await.status, 200);
}
