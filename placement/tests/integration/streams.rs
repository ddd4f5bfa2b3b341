//! Tests placement orders (LOCK, UPDATE, UNLOCK), rejected streams and closed streams over real
//! connections.

use std::time::Duration;

use futures::StreamExt;
use http::StatusCode;
use prost::Message;
use rstest::rstest;
use serde_json::json;
use tokio::time::timeout;
use tonic::Code;
use tower::ServiceExt;
use trilby_placement::Role;
use trilby_proto::placement::v1::{Host, HostOperation};

use crate::common::{Client, Server, TEST_TIMEOUT, host, sample, wait};

const TIMEOUT: Duration = Duration::from_secs(8);
const SHORT: Duration = Duration::from_secs(1);

#[tokio::test]
async fn a_host_gets_its_table_and_is_listed() {
    let server = Server::start(TIMEOUT).await;
    let mut client = server.join(host("1.2.3.4:5", &["b", "a"])).await;
    client.expect("lock", 1).await;
    client.acknowledge(HostOperation::Lock, 1).await;
    let update = client.expect("update", 1).await;
    let tables = update.tables.unwrap();
    assert_eq!(tables.entries.keys().collect::<Vec<_>>(), ["a", "b"]);
    assert_eq!(tables.entries["a"].load_map["1.2.3.4:5"].id, "app");
    client.acknowledge(HostOperation::Update, 1).await;
    client.expect("unlock", 1).await;
    let host = json!({"name": "1.2.3.4:5", "entities": ["a", "b"], "id": "app",
                      "namespace": "default", "operation": 1});
    let table = json!({"hosts": [host], "version": 1});
    assert_eq!(server.state().await, json!({"tables": {"default": table}}));
}

#[tokio::test]
async fn accepts_messages_without_an_operation() {
    let server = Server::start(TIMEOUT).await;
    let report = Host {
        operation: 0,
        ..host("a", &["x"])
    };
    let mut client = server.join(report.clone()).await;
    for operation in ["lock", "update", "unlock"] {
        client.expect(operation, 1).await;
        client.send(report.clone()).await;
    }
    server.wait_for_hosts(&["a"]).await;
}

/// A sidecar of Dapr 1.19 can repeat its report, also on a new stream while the old one is open.
#[tokio::test]
async fn a_host_that_is_reported_twice_is_listed_once() {
    let server = Server::start(TIMEOUT).await;
    let mut old = server.join(host("a", &["x"])).await;
    old.send(host("a", &["x"])).await;
    old.settled(&["x"]).await;
    server.wait_for_hosts(&["a"]).await;

    let mut new = server.join(host("a", &["x", "y"])).await;
    let (table, _) = tokio::join!(new.settled(&["x", "y"]), old.settled(&["x", "y"]));
    assert_eq!(table.tables.unwrap().entries["x"].load_map.len(), 1);
    old.close();
    old.end().await;
    new.send(host("a", &["x", "z"])).await;
    new.settled(&["x", "z"]).await;
    server.wait_for_hosts(&["a"]).await;
}

#[tokio::test]
async fn namespaces_are_isolated() {
    let server = Server::start(TIMEOUT).await;
    let mut one = server.join(host("a", &["x"])).await;
    let mut other = server
        .join(Host {
            namespace: "other".into(),
            ..host("b", &[])
        })
        .await;
    assert_eq!(one.unlocked(1).await.tables.unwrap().entries.len(), 1);
    assert_eq!(other.unlocked(0).await.tables.unwrap().entries.len(), 0);
    assert_eq!(server.state().await["tables"]["other"], json!({}));
}

#[rstest]
#[case::no_app_id(Host { id: String::new(), ..host("a", &[]) }, Code::InvalidArgument, "app ID")]
#[case::no_operation(Host { operation: 0, version: Some(1), ..host("a", &[]) },
    Code::InvalidArgument, "must specify an operation")]
#[case::unknown_operation(Host { operation: 77, ..host("a", &[]) }, Code::InvalidArgument, "77")]
#[case::internal_type(host("a", &["dapr.internal.default.other.workflow"]), Code::PermissionDenied,
    "entity dapr.internal.default.other.workflow is not allowed for app ID app in namespace default")]
#[tokio::test]
async fn rejects_unauthorized_reports(
    #[case] message: Host,
    #[case] code: Code,
    #[case] text: &str,
) {
    let server = Server::start(TIMEOUT).await;
    let result = Client::open(&mut server.connect().await, message.clone()).await;
    let status = result.err().expect("the first message must be rejected");
    assert_eq!(status.code(), code);
    assert!(status.message().contains(text), "{status:?}");
    assert_eq!(
        server.state().await,
        json!({}),
        "a rejected stream must not open a namespace"
    );

    let mut client = server.join(host("a", &["x"])).await;
    client.expect("lock", 1).await;
    client.send(message).await;
    let status = client
        .next()
        .await
        .expect_err("a later message must be rejected before any further order");
    assert_eq!(status.code(), code);
    assert!(status.message().contains(text), "{status:?}");
    server.wait_for_hosts(&[]).await;
}

#[tokio::test]
async fn follower_rejects_stream_before_reading() {
    let server = Server::start(TIMEOUT).await;
    server.role.send_replace(Role::Follower);
    let result = Client::open(&mut server.connect().await, Host::default()).await;
    let status = result.err().expect("a follower must reject the stream");
    assert_eq!(status.code(), Code::FailedPrecondition);
    assert_eq!(status.message(), "node id=replica-1 is not a leader");
    assert_eq!(server.state().await, json!(null));
}

#[tokio::test]
async fn half_close_by_client_closes_the_stream() {
    let server = Server::start(TIMEOUT).await;
    let mut client = server.join(host("a", &["x"])).await;
    client.close();
    assert_eq!(client.end().await, (Code::Unknown, "EOF".into()));
    server.wait_for_hosts(&[]).await;
    assert_eq!(
        server.state().await,
        json!({}),
        "the namespace must close with its last stream"
    );
    server.join(host("b", &["x"])).await.expect("lock", 1).await;
}

#[tokio::test]
async fn a_client_that_disconnects_is_removed_from_the_table() {
    let server = Server::start(TIMEOUT).await;
    let mut staying = server.join(host("a", &["x"])).await;
    staying.unlocked(1).await;
    let leaving = server.join(host("b", &["x"])).await;
    staying.expect("lock", 2).await;
    drop(leaving);
    staying.acknowledge(HostOperation::Lock, 2).await;
    let table = staying.unlocked(3).await.tables.unwrap();
    assert_eq!(
        table.entries["x"].load_map.keys().collect::<Vec<_>>(),
        ["a"]
    );
    server.wait_for_hosts(&["a"]).await;
}

#[tokio::test]
async fn a_queued_client_that_disconnects_is_removed() {
    let server = Server::start(TIMEOUT).await;
    let mut first = server.join(host("a", &["x"])).await;
    let mut connection = server.connect().await;
    let open = Client::open(&mut connection, host("b", &["y"]));
    assert!(
        timeout(Duration::from_millis(100), open).await.is_err(),
        "a queued stream must not get a response yet"
    );
    drop(connection);
    let mut connection = server.connect().await;
    let last = async {
        let mut last = Client::open(&mut connection, host("c", &["z"]))
            .await
            .unwrap();
        last.settled(&["x", "z"]).await;
    };
    tokio::join!(first.settled(&["x", "z"]), last);
    server.wait_for_hosts(&["a", "c"]).await;
}

#[tokio::test]
async fn one_connection_carries_many_streams() {
    const STREAMS: usize = 300;
    let server = Server::start(TIMEOUT).await;
    let mut connection = server.connect().await;
    let mut clients = Vec::new();
    for n in 0..STREAMS {
        let host = Host {
            namespace: format!("ns-{n}"),
            ..host("a", &[])
        };
        clients.push(Client::open(&mut connection, host).await.unwrap());
    }
    assert_eq!(
        server.state().await["tables"].as_object().unwrap().len(),
        STREAMS
    );
}

#[tokio::test]
async fn stop_closes_all_streams_and_rejects_new_ones() {
    let mut server = Server::start(TIMEOUT).await;
    let mut registered = server.join(host("a", &["x"])).await;
    registered.expect("lock", 1).await;
    let mut connection = server.connect().await;
    let queued = Client::open(&mut connection, host("b", &["x"]));
    let stop = async {
        tokio::time::sleep(Duration::from_millis(100)).await;
        server.namespaces.stop(&tonic::Status::unknown("the end"));
        Client::open(&mut server.connect().await, host("c", &[]))
            .await
            .err()
            .unwrap()
            .code()
    };
    let (queued, late) = timeout(SHORT, async { tokio::join!(queued, stop) })
        .await
        .unwrap();
    assert_eq!(queued.err().unwrap().code(), Code::Unknown);
    assert_eq!(late, Code::Unavailable);
    assert_eq!(registered.end().await.0, Code::Unknown);

    server.stopping.cancel();
    let all = async { while server.tasks.join_next().await.is_some() {} };
    timeout(TEST_TIMEOUT, all)
        .await
        .expect("the server and namespace tasks must exit");
}

#[tokio::test]
async fn unknown_methods_are_unimplemented() {
    let server = Server::start(TIMEOUT).await;
    let request = http::Request::post("/dapr.proto.placement.v1.Placement/Config");
    let request = request.body(tonic::body::Body::empty()).unwrap();
    let response = tower::ServiceExt::oneshot(server.rpc.clone(), request)
        .await
        .unwrap();
    assert_eq!(response.headers()["grpc-status"], "12");
}

#[tokio::test]
async fn streams_are_counted() {
    let server = Server::start(TIMEOUT).await;
    let mut client = server.join(host("a", &["x"])).await;
    client.expect("lock", 1).await;
    assert_eq!(gauge(&server, "runtimes"), Some("1".into()));
    assert_eq!(gauge(&server, "actor_runtimes"), Some("1".into()));
    drop(client);
    server.wait_for_hosts(&[]).await;
    let is_zero = async || gauge(&server, "runtimes") == Some("0".into());
    wait("the gauge remains and drops to 0")
        .holds(is_zero)
        .await
        .unwrap();
}

/// Checks that the response headers announce gzip compression if the sidecar accepts gzip.
#[tokio::test]
async fn the_response_announces_gzip_to_clients_that_accept_it() {
    let server = Server::start(TIMEOUT).await;
    for (accepts, expected) in [("identity, gzip", Some("gzip")), ("identity", None)] {
        let report = host("a", &["x"]).encode_to_vec();
        let mut body = vec![0];
        body.extend(u32::try_from(report.len()).unwrap().to_be_bytes());
        body.extend(report);
        let request = http::Request::post("/dapr.proto.placement.v1.Placement/ReportDaprStatus")
            .header("grpc-accept-encoding", accepts);
        // Keep the request stream open after the message.
        let message = futures::stream::once(async { Ok::<_, std::io::Error>(body) });
        let body = axum::body::Body::from_stream(message.chain(futures::stream::pending()));
        let request = request.body(tonic::body::Body::new(body)).unwrap();
        let response = server.rpc.clone().oneshot(request).await.unwrap();
        let encoding = response.headers().get("grpc-encoding");
        assert_eq!(encoding.map(|value| value.to_str().unwrap()), expected);
    }
}

#[rstest]
#[case::loopback(true, "127.0.0.1:1", None, StatusCode::OK)]
#[case::loopback_ipv6(true, "[::1]:1", None, StatusCode::OK)]
#[case::loopback_ipv4_mapped(true, "[::ffff:127.0.0.1]:1", None, StatusCode::OK)]
#[case::service_mesh_without_token(false, "127.0.0.1:1", None, StatusCode::FORBIDDEN)]
#[case::service_mesh_with_token(false, "127.0.0.1:1", Some("s3cret"), StatusCode::OK)]
#[case::remote_without_token(true, "10.0.0.1:1", None, StatusCode::FORBIDDEN)]
#[case::remote_with_token(true, "10.0.0.1:1", Some("s3cret"), StatusCode::OK)]
#[case::remote_with_token_prefix(true, "10.0.0.1:1", Some("s3"), StatusCode::FORBIDDEN)]
#[case::remote_with_empty_token(true, "10.0.0.1:1", Some(""), StatusCode::FORBIDDEN)]
#[tokio::test]
async fn several_namespaces_are_shown_to_local_or_trusted_callers(
    #[case] trusts_loopback: bool,
    #[case] address: &str,
    #[case] token: Option<&str>,
    #[case] expected: StatusCode,
) {
    let server = Server {
        trusts_loopback,
        ..Server::start(TIMEOUT).await
    };
    std::fs::write(server.token.path(), "s3cret\n").unwrap();
    let _one = server.join(host("a", &["x"])).await;
    assert_eq!(
        server.state_for("10.0.0.1:1", None).await.0,
        StatusCode::OK,
        "a single namespace must be visible to any caller"
    );
    let other = Host {
        namespace: "other".into(),
        ..host("b", &[])
    };
    let _other = server.join(other).await;
    let (status, body) = server.state_for(address, token).await;
    assert_eq!(status, expected);
    assert_eq!(
        String::from_utf8_lossy(&body).contains("\"other\""),
        status == StatusCode::OK
    );
}

fn gauge(server: &Server, name: &str) -> Option<String> {
    sample(server, &format!("dapr_placement_{name}_total"))
}
