//! Tests the port for API keys.

use std::time::Duration;

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Frame, Incoming};
use parking_lot::Mutex;
use rstest::rstest;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    sync::mpsc,
    time::timeout,
};
use tokio_stream::wrappers::ReceiverStream;
use trilby_crds::api_key::{Limits, Permission};
use trilby_fake_kube::RawClient;
use trilby_proxy_core::keys::Grant;

use crate::{
    backend::{Backend, Reply, echo},
    client::{Caller, FullResponse, Http},
    hosted::{HTTP_APP, HostedProxy, MAX_BODY, grant},
    setup::{DEADLINE, forwarder_for},
};

const GRPC: (&str, &str) = ("content-type", "application/grpc");
const STATE: &str = "/v1.0/state/store";
const STREAM: &str = "/dapr.proto.runtime.v1.Dapr/SubscribeTopicEventsAlpha1";

/// Responds like [`echo`], except that the response on [`STREAM`] never ends.
async fn daprd(request: Request<Incoming>) -> Reply {
    if request.uri().path() != STREAM {
        return echo(request).await;
    }
    let frames = futures::stream::pending::<Result<Frame<Bytes>, hyper::Error>>();
    Response::new(BodyExt::boxed(StreamBody::new(frames)))
}

async fn start(grants: impl IntoIterator<Item = Grant>) -> (Backend, HostedProxy, Caller) {
    let daprd = Backend::start(daprd).await;
    let proxy = HostedProxy::start("pod", daprd.address, HTTP_APP, &forwarder_for(&[]).await);
    proxy.set_keys(grants);
    let caller = Caller::new(proxy.address, Http::Two);
    (daprd, proxy, caller)
}

async fn post(caller: &Caller, key: &str, path: &str, body: impl Into<Bytes>) -> FullResponse {
    caller
        .call("POST", path, &[("dapr-api-token", key)], body)
        .await
}

async fn stream(caller: &Caller, key: &str) -> Incoming {
    let response = caller
        .send("POST", STREAM, &[GRPC, ("dapr-api-token", key)], "")
        .await;
    assert_eq!(response.headers().get("grpc-status"), None);
    response.into_body()
}

async fn assert_revoked(stream: Incoming) {
    let body = timeout(DEADLINE, stream.collect()).await.unwrap().unwrap();
    assert_eq!(body.trailers().unwrap()["grpc-status"], "16");
}

async fn assert_open(stream: &mut Incoming) {
    assert!(
        timeout(Duration::from_millis(100), stream.frame())
            .await
            .is_err()
    );
}

#[tokio::test]
async fn unknown_and_missing_keys_get_the_same_response_on_every_path() {
    let (daprd, _proxy, caller) = start([grant("right")]).await;
    let unknown = post(&caller, "wrong", STATE, "").await;
    assert_eq!(unknown.status, 401);
    for path in ["/v1.0/healthz", "/trilby/connect", STATE] {
        let missing = caller.get(path).await;
        assert_eq!(
            (missing.status, &missing.body),
            (unknown.status, &unknown.body)
        );
    }
    assert_eq!(daprd.requests(), []);
    assert_eq!(post(&caller, "right", STATE, "").await.status, 207);
    assert!(!daprd.requests()[0].headers.contains_key("dapr-api-token"));
}

#[tokio::test]
async fn key_is_refused_from_a_gateway_listener_without_tls() {
    let (_daprd, _proxy, caller) = start([grant("right")]).await;
    for (scheme, client_header, expected) in [
        ("http", "x-forwarded-for", 403),
        ("ws", "x-forwarded-for", 403),
        ("https", "x-forwarded-for", 207),
        ("http", "x-mesh-client", 207),
    ] {
        let headers = [
            ("dapr-api-token", "right"),
            ("x-forwarded-proto", scheme),
            (client_header, "192.0.2.1"),
        ];
        let response = caller.call("POST", STATE, &headers, "").await;
        assert_eq!(response.status, expected, "{headers:?}");
    }
}

#[tokio::test]
async fn valid_key_is_not_called_invalid_before_the_keys_are_loaded() {
    let daprd = Backend::echo().await;
    let proxy = HostedProxy::start("pod", daprd.address, HTTP_APP, &forwarder_for(&[]).await);
    let caller = Caller::new(proxy.address, Http::One);
    assert_eq!(post(&caller, "right", STATE, "").await.status, 503);
}

#[tokio::test]
async fn deletion_ends_only_the_streams_of_that_key() {
    let (_daprd, proxy, caller) = start([grant("old"), grant("other")]).await;
    let old = stream(&caller, "old").await;
    let mut other = stream(&caller, "other").await;
    let limits = Limits::default();
    proxy.set_keys([Grant {
        limits,
        ..grant("other")
    }]);
    assert_revoked(old).await;
    assert_open(&mut other).await;
    assert_eq!(post(&caller, "old", STATE, "").await.status, 401);
    assert!(
        !proxy.metrics().contains(r#"key="old""#),
        "{}",
        proxy.metrics()
    );
}

#[tokio::test]
async fn deletion_ends_the_stream_to_daprd_even_if_the_client_does_not_read() {
    let (sender, receiver) = mpsc::channel(1);
    let receiver = Mutex::new(Some(receiver));
    let daprd = Backend::start(move |_| {
        let frames = ReceiverStream::new(receiver.lock().take().unwrap());
        async { Response::new(BodyExt::boxed(StreamBody::new(frames))) }
    });
    let proxy = HostedProxy::start(
        "pod",
        daprd.await.address,
        HTTP_APP,
        &forwarder_for(&[]).await,
    );
    proxy.set_keys([grant("key")]);
    let _unread = stream(&Caller::new(proxy.address, Http::Two), "key").await;
    let send = || sender.send(Ok(Frame::data(Bytes::from(vec![0; 1 << 20]))));
    while timeout(Duration::from_millis(300), send()).await.is_ok() {}
    proxy.set_keys([]);
    timeout(DEADLINE, sender.closed()).await.unwrap();
}

#[tokio::test]
async fn losing_a_permission_ends_streams_but_keeps_the_key() {
    let allow = [Permission::Urls].into();
    let (_daprd, proxy, caller) = start([Grant {
        allow,
        ..grant("key")
    }])
    .await;
    let opened = stream(&caller, "key").await;
    proxy.set_keys([grant("key")]);
    assert_revoked(opened).await;
    assert_eq!(post(&caller, "key", STATE, "").await.status, 207);
}

#[tokio::test]
async fn expiry_ends_streams_without_any_event_and_can_be_extended() {
    let (_daprd, proxy, caller) = start([grant("key")]).await;
    let opened = stream(&caller, "key").await;
    let expires_at = Some(trilby_runtime::now() + Duration::from_millis(200));
    proxy.set_keys([Grant {
        expires_at,
        ..grant("key")
    }]);
    assert_revoked(opened).await;
    let refused = post(&caller, "key", STATE, "").await;
    assert!(
        refused.status == 401 && refused.body.starts_with(b"the API key expired"),
        "{refused:?}"
    );
    proxy.set_keys([grant("key")]);
    assert_open(&mut stream(&caller, "key").await).await;
}

#[tokio::test]
async fn limits_apply_to_each_key_on_a_shared_connection() {
    let limits = Limits {
        concurrent: 1,
        ..Limits::default()
    };
    let (_daprd, proxy, caller) = start([
        Grant {
            limits,
            ..grant("busy")
        },
        grant("other"),
    ])
    .await;
    let _open = stream(&caller, "busy").await;
    let refused = post(&caller, "busy", STATE, "").await;
    assert_eq!(
        (refused.status.as_u16(), &refused.headers["retry-after"]),
        (429, &"1".parse().unwrap())
    );
    assert_eq!(post(&caller, "other", STATE, "12345").await.status, 207);
    let metrics = proxy.metrics();
    for series in [
        r#"trilby_proxy_key_requests_total{key="busy",api="state",code="429"} 1"#,
        r#"trilby_proxy_key_requests_total{key="other",api="state",code="2xx"} 1"#,
        r#"trilby_proxy_key_bytes_total{key="other",direction="received"} 5"#,
        r#"trilby_proxy_key_bytes_total{key="other",direction="sent"} 5"#,
    ] {
        assert!(metrics.contains(series), "{series} in {metrics}");
    }
}

#[tokio::test]
async fn denied_requests_and_shutdown_never_reach_daprd() {
    let (daprd, _proxy, caller) = start([grant("key")]).await;
    let denied = post(&caller, "key", "/v1.0/invoke/http://host/method/x", "").await;
    assert!(
        denied.status == 403
            && String::from_utf8_lossy(&denied.body).contains("add Urls to spec.allow")
    );
    assert_eq!(post(&caller, "key", "/v1.0/shutdown", "").await.status, 403);
    let path = "/dapr.proto.runtime.v1.Dapr/GetSecret";
    let headers = [GRPC, ("dapr-api-token", "key")];
    let denied = caller
        .call(
            "POST",
            path,
            &headers,
            &b"\0\0\0\0\x0c\x0a\x0akubernetes"[..],
        )
        .await;
    assert_eq!(denied.headers["grpc-status"], "7");
    let too_large = caller
        .call("POST", path, &headers, &b"\0\0\0\x10\0"[..])
        .await;
    assert_eq!(too_large.headers["grpc-status"], "8");
    for unreadable in [&b"\0\0\0\0\0\0\0\0\0\0"[..], b"\0\0\0\0\x07\x0a", b""] {
        let denied = caller.call("POST", path, &headers, unreadable).await;
        assert_eq!(denied.headers["grpc-status"], "7", "{unreadable:?}");
    }
    assert_eq!(daprd.requests(), []);
    let allowed = &b"\0\0\0\0\x07\x0a\x05vault"[..];
    assert_eq!(
        caller.call("POST", path, &headers, allowed).await.body,
        allowed
    );
}

#[rstest]
#[case::declared("content-length: 1000000\r\n\r\n".to_owned())]
#[case::chunked(format!("transfer-encoding: chunked\r\n\r\n800\r\n{}\r\n", "x".repeat(0x800)))]
#[tokio::test]
async fn large_body_is_refused_before_its_end(#[case] rest: String) {
    let daprd = Backend::start(async |request: Request<Incoming>| {
        let _ = request.into_body().collect().await;
        crate::backend::reply(200, "")
    });
    let proxy = HostedProxy::start(
        "pod",
        daprd.await.address,
        HTTP_APP,
        &forwarder_for(&[]).await,
    );
    proxy.set_keys([grant("key")]);
    let mut connection = TcpStream::connect(proxy.address).await.unwrap();
    let request = format!("POST {STATE} HTTP/1.1\r\nhost: a\r\ndapr-api-token: key\r\n{rest}");
    connection.write_all(request.as_bytes()).await.unwrap();
    let mut status = [0; 12];
    timeout(DEADLINE, connection.read_exact(&mut status))
        .await
        .unwrap()
        .unwrap();
    assert_eq!(&status, b"HTTP/1.1 413");
}

#[tokio::test]
async fn concurrent_large_messages_wait_instead_of_failing() {
    let (_daprd, _proxy, caller) = start([grant("key")]).await;
    // A `StartInstance` message with an input of 900 bytes.
    let message = [&[0, 0, 0, 3, 0x87, 0x22, 0x84, 0x07][..], &[b'x'; 900]].concat();
    assert!(message.len() > MAX_BODY / 2);
    let headers = [GRPC, ("dapr-api-token", "key")];
    let call = || {
        caller.call(
            "POST",
            "/TaskHubSidecarService/StartInstance",
            &headers,
            message.clone(),
        )
    };
    for response in futures::future::join_all((0..50).map(|_| call())).await {
        assert_eq!(response.body, message);
    }
}

/// A Gateway sends the canceled requests of an anonymous client on a connection that keys share.
#[tokio::test]
async fn flood_of_canceled_requests_does_not_close_the_connection() {
    let (_daprd, proxy, _) = start([grant("key")]).await;
    let mut gateway = RawClient::handshake(TcpStream::connect(proxy.address).await.unwrap()).await;
    timeout(DEADLINE, gateway.cancel_calls("/", 2_000))
        .await
        .unwrap();
}
