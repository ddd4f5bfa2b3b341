use std::sync::Arc;

use futures::{StreamExt, stream};
use http::{HeaderValue, Request};
use hyper::body::Incoming;
use rstest::rstest;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    sync::Notify,
};
use trilby_proxy_core::endpoint::{Endpoint, State};

use crate::{
    backend::{Backend, reply, unused_address},
    client::{Caller, Http},
    setup::{ForwarderOptions, bare, forwarder_for, forwarding, until},
};

#[rstest]
#[case::http1(Http::One)]
#[case::http2(Http::Two)]
#[tokio::test]
async fn forwards_requests_and_responses_unchanged(#[case] http: Http) {
    let backend = Backend::echo().await;
    let proxy = forwarder_for(&[backend.address]).await;
    let trace = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
    let headers = [("traceparent", trace), ("x-one", "1"), ("te", "trailers")];
    let caller = Caller::new(proxy.address, http);
    let response = caller
        .call("PATCH", "/a%2Fb?c=d", &headers, "payload")
        .await;
    assert_eq!(response.status, 207);
    assert_eq!(response.body, "payload");
    assert_eq!(response.headers["traceparent"], trace);
    assert_eq!(response.headers["x-one"], "1");
    assert_eq!(response.trailers["x-checksum"], "42");
    assert_eq!(backend.paths(), ["PATCH /a%2Fb"]);
}

#[tokio::test]
async fn strips_hop_by_hop_headers() {
    let backend = Backend::echo().await;
    let proxy = forwarder_for(&[backend.address]).await;
    let headers = [("connection", "x-hop"), ("x-hop", "1"), ("x-end", "1")];
    Caller::new(proxy.address, Http::One)
        .call("POST", "/", &headers, "")
        .await;
    let seen = &backend.requests()[0].headers;
    assert!(seen.get("x-hop").is_none() && seen.get("connection").is_none());
    assert_eq!(seen["x-end"], "1");
}

#[rstest]
#[case::get_request("GET / HTTP/1.1\r\n")]
#[case::conflicting_content_length("POST / HTTP/1.1\r\ncontent-length: 2\r\n")]
#[tokio::test]
async fn forwards_chunked_body(#[case] head: &str) {
    let backend = Backend::echo().await;
    let proxy = forwarder_for(&[backend.address]).await;
    let mut stream = TcpStream::connect(proxy.address).await.unwrap();
    let headers = "host: a\r\nconnection: close\r\ntransfer-encoding: chunked\r\n\r\n";
    let request = format!("{head}{headers}5\r\nhello\r\n0\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    assert!(response.contains("hello"), "{response}");
}

/// Checks that the proxy forwards transfer codings other than `chunked`. The recipient needs these
/// codings to decode the body.
#[tokio::test]
async fn keeps_transfer_codings_other_than_chunked() {
    let backend = Backend::start(async |request: Request<Incoming>| {
        let coding = request.headers().get_all("transfer-encoding").iter();
        let codings: Vec<_> = coding.map(|value| value.to_str().unwrap()).collect();
        let mut response = reply(200, codings.join(", "));
        let codings = HeaderValue::from_static("gzip, chunked");
        response.headers_mut().insert("transfer-encoding", codings);
        response
    })
    .await;
    let proxy = forwarder_for(&[backend.address]).await;
    let mut stream = TcpStream::connect(proxy.address).await.unwrap();
    let request = "POST / HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\
                   transfer-encoding: gzip, chunked\r\n\r\n2\r\nxx\r\n0\r\n\r\n";
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    assert!(head.contains("Transfer-Encoding: gzip, chunked"), "{head}");
    assert!(body.contains("gzip, chunked"), "{body}");
}

#[rstest]
#[case::http1(Http::One)]
#[case::http2(Http::Two)]
#[tokio::test]
async fn retries_another_endpoint_when_connection_fails(#[case] http: Http) {
    let backend = Backend::echo().await;
    let proxy = forwarder_for(&[
        unused_address().await,
        backend.address,
        unused_address().await,
    ])
    .await;
    let caller = Caller::new(proxy.address, http);
    let body = vec![7; 200_000];
    for _ in 0..10 {
        let response = caller.call("POST", "/event", &[], body.clone()).await;
        assert_eq!(
            (response.status.as_u16(), response.body.to_vec()),
            (207, body.clone())
        );
    }
    assert_eq!(backend.requests().len(), 10);
}

/// Starts a server that closes each connection after one read. Returns the server's address and a
/// counter of its connections.
async fn hangs_up() -> (std::net::SocketAddr, Arc<std::sync::atomic::AtomicUsize>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let count = Arc::default();
    let counted: Arc<std::sync::atomic::AtomicUsize> = Arc::clone(&count);
    tokio::spawn(async move {
        loop {
            let (mut stream, _) = listener.accept().await.unwrap();
            counted.fetch_add(1, std::sync::atomic::Ordering::SeqCst);
            let _ = stream.read(&mut [0; 1024]).await;
        }
    });
    (address, count)
}

#[rstest]
#[case::http1(Http::One)]
#[case::http2(Http::Two)]
#[tokio::test]
async fn does_not_retry_request_that_was_sent(#[case] http: Http) {
    let (broken, count) = hangs_up().await;
    let proxy = forwarder_for(&[broken]).await;
    let caller = Caller::new(proxy.address, http);
    let response = caller.call("POST", "/event", &[], "once").await;
    assert_eq!(response.status, 502);
    assert_eq!(count.load(std::sync::atomic::Ordering::SeqCst), 1);
}

#[rstest]
#[case::one_connection(Http::Two)]
#[case::many_connections(Http::One)]
#[tokio::test]
async fn spreads_over_ten_endpoints(#[case] http: Http) {
    let backends: Vec<_> = stream::iter(0..10)
        .then(|_| Backend::echo())
        .collect()
        .await;
    let addresses: Vec<_> = backends.iter().map(|backend| backend.address).collect();
    let half = &addresses[..5];
    let proxy = forwarder_for(&addresses[..5]).await;
    let caller = Caller::new(proxy.address, http);
    let calls = async |count: usize| {
        let calls = stream::iter(0..count).map(|_| caller.call("POST", "/", &[], "x"));
        let responses: Vec<_> = calls.buffer_unordered(20).collect().await;
        assert!(responses.iter().all(|response| response.status == 207));
    };
    calls(500).await;
    // Scale the app up while the connections stay open.
    proxy.forwarder.set_endpoints(bare(&addresses));
    calls(1_000).await;
    for backend in &backends {
        let more = if half.contains(&backend.address) {
            100
        } else {
            0
        };
        let count = backend.requests().len() - more;
        assert!(
            (80..=120).contains(&count),
            "an endpoint received {count} of 1000 calls, expected about 100"
        );
    }
}

/// Checks that 250 concurrent HTTP/2 calls all reach the app, although one connection cannot carry
/// that many. The test server allows 200 streams per connection, and other servers allow 100.
#[tokio::test]
async fn calls_over_http2_do_not_wait_for_each_other() {
    let backend = Backend::start(async |_| std::future::pending().await).await;
    let proxy = forwarder_for(&[backend.address]).await;
    let caller = Caller::new(proxy.address, Http::Two);
    let calls = tokio::spawn(async move {
        let calls = (0..250).map(|_| caller.get("/"));
        futures::future::join_all(calls).await
    });
    until("all calls are in flight", async || {
        backend.requests().len() == 250
    })
    .await;
    calls.abort();
}

#[tokio::test]
async fn prefers_endpoint_on_same_node() {
    let near = Backend::echo().await;
    let far = Backend::echo().await;
    let on = |backend: &Backend, node: &str| Endpoint {
        node: Some(node.into()),
        ..Endpoint::bare(backend.address)
    };
    let endpoints = vec![on(&near, "here"), on(&far, "there")];
    let proxy = forwarding(ForwarderOptions {
        endpoints,
        node: "here",
        ..ForwarderOptions::default()
    })
    .await;
    let caller = Caller::new(proxy.address, Http::One);
    for _ in 0..20 {
        caller.get("/").await;
    }
    assert_eq!((near.requests().len(), far.requests().len()), (20, 0));
}

#[tokio::test]
async fn terminating_endpoint_completes_its_calls_and_gets_no_new_ones() {
    let go = Arc::new(Notify::new());
    let waits = go.clone();
    let old = Backend::start(move |_| {
        let waits = waits.clone();
        async move {
            waits.notified().await;
            reply(200, "old")
        }
    })
    .await;
    let new = Backend::start(async |_| reply(200, "new")).await;
    let proxy = forwarder_for(&[old.address]).await;
    let caller = Caller::new(proxy.address, Http::Two);
    let running = tokio::spawn({
        let caller = caller.clone();
        async move { caller.get("/slow").await }
    });
    until("the call arrives", async || old.requests().len() == 1).await;
    let terminating = Endpoint {
        state: State::Terminating,
        ..Endpoint::bare(old.address)
    };
    proxy
        .forwarder
        .set_endpoints(vec![terminating, Endpoint::bare(new.address)]);
    for _ in 0..5 {
        assert_eq!(caller.get("/").await.body, "new");
    }
    go.notify_one();
    assert_eq!(running.await.unwrap().body, "old");
    assert_eq!(old.requests().len(), 1);
}

#[tokio::test]
async fn accepts_connections_without_endpoints() {
    let proxy = forwarder_for(&[]).await;
    let mut stream = tokio::net::TcpStream::connect(proxy.address).await.unwrap();
    stream.shutdown().await.unwrap();
}

#[tokio::test]
async fn avoids_busy_endpoint() {
    let stuck = async |request: Request<Incoming>| match request.uri().path() {
        "/stuck" => std::future::pending().await,
        _ => reply(200, "done"),
    };
    let pods = [Backend::start(stuck).await, Backend::start(stuck).await];
    let proxy = forwarder_for(&pods.each_ref().map(|pod| pod.address)).await;
    let caller = Caller::new(proxy.address, Http::Two);
    let call = caller.clone();
    let call = tokio::spawn(async move { call.get("/stuck").await });
    let counts = || pods.each_ref().map(|pod| pod.requests().len());
    until("the first call arrives", async || {
        counts().iter().sum::<usize>() == 1
    })
    .await;
    for _ in 0..10 {
        assert_eq!(caller.get("/").await.status, 200);
    }
    let mut counts = counts();
    counts.sort_unstable();
    assert_eq!(counts, [1, 10]);
    call.abort();
}
