//! Tests that a pod with large or stalled calls gets only its share of daprd.

use std::{
    net::SocketAddr,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
    time::Duration,
};

use bytes::Bytes;
use futures::{StreamExt, future::join_all, stream, stream::FuturesUnordered};
use http::Request;
use http_body_util::{BodyExt, Empty, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper_util::rt::TokioIo;
use rstest::rstest;
use tokio::{
    io::AsyncWriteExt,
    net::TcpStream,
    sync::Barrier,
    time::{Instant, sleep, sleep_until, timeout},
};
use tokio_util::sync::CancellationToken;
use trilby_net::http2::Windows;
use trilby_proxy::guard;
use trilby_proxy_core::limits::Bounds;

use crate::{
    backend::{Backend, reply},
    client::{Caller, Http},
    relay::to_daprd,
    setup::{DEADLINE, guarding, no_max_age, open_guard, until},
};

const MIB: usize = 1 << 20;
const SAVE: &str = "/v1.0/state/s";
const GRPC: [(&str, &str); 1] = [("content-type", "application/grpc")];
/// The calls of 1 MiB that one pod may have in a daprd with 256 MiB.
const SHARE: usize = 4;

async fn guard_for(daprd: &Backend) -> SocketAddr {
    let settings = guard::Settings {
        bounds: Bounds {
            connections: 1_500,
            requests: 500,
        },
        daprd_memory_limit: Some(256 << 20),
        ..open_guard()
    };
    guarding(settings, daprd.address, no_max_age()).await
}

/// Returns a gRPC message of this total size, which HTTP calls send too.
fn message(bytes: usize) -> Bytes {
    let mut message = vec![0; bytes];
    message[1..5].copy_from_slice(&u32::try_from(bytes - 5).unwrap().to_be_bytes());
    message.into()
}

/// Starts a daprd that responds with `bytes`. Returns the most calls that it has had at once.
async fn counting_daprd(bytes: usize) -> (Backend, Arc<AtomicUsize>) {
    let peak = Arc::new(AtomicUsize::new(0));
    let counters = (Arc::new(AtomicUsize::new(0)), peak.clone());
    let daprd = Backend::start(move |request: Request<Incoming>| {
        let (running, peak) = counters.clone();
        async move {
            peak.fetch_max(running.fetch_add(1, SeqCst) + 1, SeqCst);
            let received = request.into_body().collect().await.unwrap();
            sleep(Duration::from_millis(20)).await;
            running.fetch_sub(1, SeqCst);
            let mut response = reply(200, message(bytes));
            let length = received.to_bytes().len().into();
            response.headers_mut().insert("x-received", length);
            response
        }
    });
    (daprd.await, peak)
}

#[rstest]
#[case::http(SAVE, &[], Http::One)]
#[case::grpc("/dapr.proto.runtime.v1.Dapr/SaveState", &GRPC, Http::Two)]
#[tokio::test]
async fn large_writes_of_unknown_length_take_turns(
    #[case] path: &str,
    #[case] headers: &[(&str, &str)],
    #[case] http: Http,
) {
    let (daprd, peak) = counting_daprd(5).await;
    let address = guard_for(&daprd).await;
    let mut client = Windows::CLIENT.client();
    let client = client.http2_only(matches!(http, Http::Two)).build_http();
    let calls = (0..30).map(|_| {
        let mut request = Request::post(format!("http://{address}{path}"));
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let frames = stream::iter([Ok::<_, !>(Frame::data(message(MIB)))]);
        client.request(request.body(StreamBody::new(frames)).unwrap())
    });
    let read = async |call| {
        let response: http::Response<Incoming> = Result::unwrap(call.await);
        assert_eq!(response.headers()["x-received"], MIB.to_string());
    };
    join_all(calls.map(read)).await;
    assert!(peak.load(SeqCst) <= SHARE, "{peak:?}");
}

#[rstest]
#[case::write("POST", SAVE, MIB, 5)]
#[case::publish("POST", "/v1.0/publish/p/t", MIB, 5)]
#[case::read("GET", "/v1.0/state/s/key", 5, MIB)]
#[case::bulk_read("POST", "/v1.0/state/s/bulk", 5, MIB)]
#[tokio::test]
async fn large_calls_take_turns(
    #[case] method: &str,
    #[case] path: &str,
    #[case] request: usize,
    #[case] response: usize,
) {
    let (daprd, peak) = counting_daprd(response).await;
    let pod = Caller::new(guard_for(&daprd).await, Http::One);
    let calls = (0..30).map(|_| pod.call(method, path, &[], message(request)));
    for call in join_all(calls).await {
        assert_eq!((call.status.as_u16(), call.body.len()), (200, response));
    }
    assert!(peak.load(SeqCst) <= SHARE, "{peak:?}");
}

#[rstest]
#[case::invocation("/v1.0/invoke/slow/method/a")]
#[case::actor("/v1.0/actors/cart/1/method/a")]
#[case::write(SAVE)]
#[tokio::test]
async fn small_slow_calls_keep_their_concurrency(#[case] path: &'static str) {
    const CALLS: usize = 400;
    let all = Arc::new(Barrier::new(CALLS));
    let daprd = Backend::start(move |request: Request<Incoming>| {
        let all = all.clone();
        async move {
            if request.uri().path() == path {
                all.wait().await;
            }
            reply(200, "")
        }
    })
    .await;
    let address = guard_for(&daprd).await;
    let neighbor = Caller::from(address, Http::Two, Some([127, 0, 0, 2]));
    assert_eq!(neighbor.get("/").await.status, 200);
    let pod = Caller::new(address, Http::Two);
    let calls = (0..CALLS).map(|_| pod.call("POST", path, &[], "{}"));
    let calls = timeout(DEADLINE, join_all(calls)).await.unwrap();
    assert!(calls.iter().all(|call| call.status == 200));
}

#[rstest]
#[case::state(SAVE)]
#[case::actor("/v1.0/actors/inner/1/method/a")]
#[tokio::test]
async fn large_nested_calls_complete(#[case] nested: &'static str) {
    const OUTER: &str = "/v1.0/actors/outer/1/method/a";
    let pod = Arc::new(OnceLock::<Caller>::new());
    let host = pod.clone();
    let daprd = Backend::start(move |request: Request<Incoming>| {
        let host = host.clone();
        async move {
            let (head, body) = request.into_parts();
            let body = body.collect().await.unwrap().to_bytes();
            if head.uri.path() != OUTER {
                return reply(200, "");
            }
            let response = host.get().unwrap().call("POST", nested, &[], body).await;
            reply(response.status.as_u16(), "")
        }
    })
    .await;
    let address = guard_for(&daprd).await;
    let pod = pod.get_or_init(|| Caller::new(address, Http::One));
    let calls = (0..3 * SHARE).map(|_| pod.call("POST", OUTER, &[], message(MIB)));
    let calls = timeout(DEADLINE, join_all(calls)).await.unwrap();
    assert!(calls.iter().all(|call| call.status == 200));
}

#[rstest]
#[tokio::test]
async fn pod_with_too_many_large_calls_is_refused_and_others_are_served(
    #[values(Http::One, Http::Two)] http: Http,
) {
    let go = CancellationToken::new();
    let released = go.clone();
    let daprd = Backend::start(move |request: Request<Incoming>| {
        let released = released.clone();
        async move {
            if request.uri().path() == SAVE {
                released.cancelled().await;
            }
            request.into_body().collect().await.unwrap();
            reply(200, "")
        }
    })
    .await;
    let address = guard_for(&daprd).await;
    let pod = Caller::new(address, http);
    let body = message(128 << 10);
    let calls = (0..300).map(|_| pod.call("POST", SAVE, &[], body.clone()));
    let mut calls: FuturesUnordered<_> = calls.collect();
    let refused = timeout(DEADLINE, calls.next()).await.unwrap().unwrap();
    assert_eq!(refused.status, 429);
    assert!(refused.body.starts_with(b"this pod has too many large"));
    let neighbor = Caller::from(address, Http::One, Some([127, 0, 0, 2]));
    let served = neighbor.call("POST", "/v1.0/state/other", &[], message(MIB));
    assert_eq!(served.await.status, 200);
    go.cancel();
    while let Some(call) = calls.next().await {
        assert!(matches!(call.status.as_u16(), 200 | 429), "{call:?}");
    }
    assert_eq!(pod.call("POST", SAVE, &[], body.clone()).await.status, 200);
}

#[tokio::test]
async fn large_calls_to_a_slow_app_stay_within_the_memory_of_daprd() {
    // Half of the budget for waiting requests, in a daprd with 256 MiB.
    const WAITING: usize = 24;
    const SLOW: &str = "/v1.0/actors/slow/1/method/a";
    let go = CancellationToken::new();
    let released = go.clone();
    let daprd = Backend::start(move |request: Request<Incoming>| {
        let released = released.clone();
        async move {
            let (head, body) = request.into_parts();
            body.collect().await.unwrap();
            if head.uri.path() == SLOW {
                released.cancelled().await;
            }
            reply(200, "")
        }
    })
    .await;
    let address = guard_for(&daprd).await;
    let pod = Caller::new(address, Http::One);
    let calls = (0..2 * WAITING).map(|_| pod.call("POST", SLOW, &[], message(MIB)));
    let observe = async {
        let received = || {
            let requests = daprd.requests();
            requests.iter().filter(|call| call.path == SLOW).count()
        };
        until("the share is taken", async || received() >= WAITING).await;
        // The short reservations expire meanwhile.
        sleep(Duration::from_secs(2)).await;
        assert_eq!(received(), WAITING);
        let neighbor = Caller::from(address, Http::One, Some([127, 0, 0, 2]));
        let served = neighbor.call("POST", "/v1.0/actors/fast/1/method/a", &[], message(MIB));
        assert_eq!(served.await.status, 200);
        go.cancel();
    };
    let (calls, ()) = tokio::join!(join_all(calls), observe);
    assert!(calls.iter().all(|call| call.status == 200));
}

#[tokio::test]
async fn stalled_readers_of_several_pods_stay_within_the_memory_of_the_proxy() {
    const ENDLESS: &str = "/v1.0/invoke/app/method/endless";
    const LIMIT: usize = 8 * MIB;
    const STALLED_BYTES: usize = 192 << 10;
    // Each response that daprd is still sending holds a reference.
    let open = Arc::new(());
    let counted = Arc::downgrade(&open);
    let daprd = Backend::start(move |request: Request<Incoming>| {
        let counted = counted.upgrade();
        async move {
            if request.uri().path() != ENDLESS {
                return reply(200, message(MIB));
            }
            let frames = stream::repeat(counted).map(|_| Ok(Frame::data(message(16 << 10))));
            http::Response::new(BodyExt::boxed(StreamBody::new(frames)))
        }
    })
    .await;
    let settings = guard::Settings {
        proxy_memory_limit: Some(LIMIT as u64),
        ..open_guard()
    };
    let address = guarding(settings, daprd.address, no_max_age()).await;
    let mut stalled = Vec::new();
    for number in 2..5 {
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, number], 0).into()).unwrap();
        let stream = TokioIo::new(socket.connect(address).await.unwrap());
        let client = Windows::streaming(64 << 10, 100).client_connection();
        let (mut sender, connection) = client.handshake(stream).await.unwrap();
        tokio::spawn(connection);
        for _ in 0..30 {
            let request = Request::get(format!("http://{address}{ENDLESS}"));
            let request = request.body(Empty::<Bytes>::new()).unwrap();
            stalled.push(sender.send_request(request).await);
        }
    }
    until("the excess responses are aborted", async || {
        Arc::strong_count(&open) * STALLED_BYTES < LIMIT
    })
    .await;
    let healthy = Caller::new(address, Http::Two);
    assert_eq!(healthy.get("/v1.0/state/s/key").await.body.len(), MIB);
}

#[tokio::test]
async fn stalled_writers_do_not_block_other_pods() {
    let (daprd, _) = counting_daprd(5).await;
    let address = guard_for(&daprd).await;
    let mut stalled = Vec::new();
    for number in 2..6 {
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, number], 0).into()).unwrap();
        let mut stream: TcpStream = socket.connect(address).await.unwrap();
        let head = format!("POST {SAVE} HTTP/1.1\r\nhost: a\r\ncontent-length: 4000000\r\n\r\n[");
        stream.write_all(head.as_bytes()).await.unwrap();
        stalled.push(stream);
    }
    until("the budget is taken", async || daprd.requests().len() >= 3).await;
    let pod = Caller::new(address, Http::One);
    assert_eq!(pod.call("POST", SAVE, &[], message(MIB)).await.status, 200);
}

#[tokio::test]
async fn delayed_upload_outlasts_the_tcp_timeout_of_its_relay() {
    // These calls take the pod's share of a daprd without a memory limit.
    const HOLDERS: usize = 8;
    let recovery = Instant::now() + Duration::from_secs(15);
    let daprd = Backend::start(move |request: Request<Incoming>| async move {
        request.into_body().collect().await.unwrap();
        sleep_until(recovery).await;
        reply(200, "")
    })
    .await;
    let pod = Caller::new(to_daprd(daprd.address), Http::One);
    let body = message(4 * MIB);
    for call in join_all((0..=HOLDERS).map(|_| pod.call("POST", SAVE, &[], body.clone()))).await {
        assert_eq!(call.status, 200, "{call:?}");
    }
}
