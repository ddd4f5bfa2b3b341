//! Tests clients that do not acknowledge, do not read, or send too much. The clock is paused and
//! advances only while all tasks are idle, so a slow host does not cause failures.

use std::time::Duration;

use serde_json::json;
use tokio::{io::AsyncReadExt, net::TcpStream, task::JoinSet, time::timeout};
use tonic::Code;
use trilby_fake_kube::RawClient;
use trilby_proto::placement::v1::{Host, HostOperation, PlacementOrder};

use crate::common::{Client, Server, TEST_TIMEOUT, host, sample, wait};

const TIMEOUT: Duration = Duration::from_secs(8);

#[tokio::test(start_paused = true)]
async fn closes_unresponsive_client_and_continues_with_the_others() {
    let server = Server::start(TIMEOUT).await;
    let mut silent = server.join(host("a", &["x"])).await;
    silent.unlocked(1).await;
    let mut responsive = server.join(host("b", &["x"])).await;
    silent.expect("lock", 2).await;
    responsive.unlocked(3).await;
    let timeout = "dissemination timeout after 8s for version 2".to_owned();
    assert_eq!(silent.end().await, (Code::DeadlineExceeded, timeout));
    server.wait_for_hosts(&["b"]).await;
}

/// Returns two registered clients. The first has a small flow-control window and has stopped
/// reading. The second has grown the table to about 300 kB, which far exceeds that window.
async fn unread_and_large(server: &Server) -> (Client, Client) {
    let types: Vec<_> = (0..5_000)
        .map(|n| format!("a-type-with-a-long-name-{n:06}"))
        .collect();
    let types: Vec<_> = types.iter().map(String::as_str).collect();
    let narrow = server.endpoint().initial_stream_window_size(65_535);
    let mut narrow = server.connect_with(narrow).await;
    let mut stalled = Client::open(&mut narrow, host("deaf", &["x"]))
        .await
        .unwrap();
    stalled.unlocked(1).await;
    let big = server.join(host("big", &types)).await;
    // Acknowledge the LOCK without reading it, so that the server sends the table.
    stalled.acknowledge(HostOperation::Lock, 2).await;
    (stalled, big)
}

#[tokio::test(start_paused = true)]
async fn client_that_does_not_read_delays_others_at_most_by_the_timeout() {
    let server = Server::in_memory(TIMEOUT).await;
    let (_stalled, mut big) = unread_and_large(&server).await;
    let table = timeout(TEST_TIMEOUT, big.unlocked(3))
        .await
        .expect("the other client must be unlocked");
    assert_eq!(table.tables.unwrap().entries.len(), 5_000);
    server.wait_for_hosts(&["big"]).await;
    assert!(table_size(&server) > 4 * 65_535, "{}", table_size(&server));
}

/// Checks that a client that stops reading does not delay other namespaces. In Dapr's
/// implementation, such a client blocks the single loop that serves all namespaces.
#[tokio::test(start_paused = true)]
async fn a_client_that_does_not_read_does_not_delay_other_namespaces() {
    let server = Server::in_memory(TIMEOUT).await;
    let (_stalled, big) = unread_and_large(&server).await;
    big.acknowledge(HostOperation::Lock, 2).await;
    let elsewhere = async {
        let other = Host {
            namespace: "other".into(),
            ..host("b", &["x"])
        };
        let mut other = server.join(other).await;
        other.unlocked(1).await;
        assert_eq!(server.state().await["tables"]["other"]["version"], 1);
        other.close();
        other.end().await;
        let is_removed = async || server.state().await["tables"].get("other").is_none();
        wait("the table is removed")
            .holds(is_removed)
            .await
            .unwrap();
    };
    let done = timeout(TIMEOUT / 2, elsewhere).await;
    done.expect("the other namespace must not be blocked");
}

/// Checks that one unresponsive stream delays the other streams only until its timeout expires.
#[tokio::test(start_paused = true)]
async fn one_frozen_stream_of_500_holds_up_the_others_for_its_timeout() {
    const STREAMS: usize = 500;
    let server = Server::in_memory(TIMEOUT).await;
    let mut frozen = server.join(host("frozen", &["x"])).await;
    frozen.unlocked(1).await;
    let mut responsive = JoinSet::new();
    for n in 0..STREAMS {
        let mut connection = server.connect().await;
        responsive.spawn(async move {
            let name = format!("host-{n}");
            let mut client = Client::open(&mut connection, host(&name, &["x"]))
                .await
                .unwrap();
            let all = |table: &PlacementOrder| hosts_of(table, "x") == STREAMS;
            client.acknowledge_until(all).await;
        });
    }
    let unlocked = tokio::time::timeout(TEST_TIMEOUT * 3, responsive.join_all()).await;
    unlocked.expect("the other streams must receive the complete table");
    assert_eq!(frozen.end().await.0, Code::DeadlineExceeded);
}

fn hosts_of(table: &PlacementOrder, kind: &str) -> usize {
    let tables = table.tables.as_ref();
    let hosts = tables.and_then(|tables| tables.entries.get(kind));
    hosts.map_or(0, |hosts| hosts.load_map.len())
}

#[tokio::test(start_paused = true)]
async fn a_client_without_a_first_message_is_closed() {
    let server = Server::start(TIMEOUT).await;
    let messages = tokio_stream::pending();
    let call = async { server.connect().await.report_dapr_status(messages).await };
    let status = timeout(TEST_TIMEOUT, call)
        .await
        .expect("timed out waiting for a response")
        .unwrap_err();
    assert_eq!(status.code(), Code::DeadlineExceeded);
}

/// Checks that the server closes a connection that has no stream. This covers half-open connections
/// and connections that sidecars abandon.
#[tokio::test(start_paused = true)]
async fn a_connection_is_closed_unless_it_has_a_stream() {
    let server = Server::start(TIMEOUT).await;
    let mut silent = TcpStream::connect(server.address).await.unwrap();
    let mut held = server.join(host("a", &["x"])).await;
    held.unlocked(1).await;
    tokio::time::sleep(Duration::from_mins(30)).await;
    // The server's SETTINGS frame may come first.
    let _ = silent.read_to_end(&mut Vec::new()).await;
    let _other = server.join(host("b", &["x"])).await;
    held.expect("lock", 2).await;
}

/// Checks that active clients are served even if thousands of connections are idle.
#[tokio::test(start_paused = true)]
async fn idle_connections_do_not_delay_active_clients() {
    let server = Server::start(TIMEOUT).await;
    let mut flood = Vec::new();
    for _ in 0..2_000 {
        flood.push(TcpStream::connect(server.address).await.unwrap());
    }
    let join = async { server.join(host("a", &["x"])).await.unlocked(1).await };
    timeout(TEST_TIMEOUT, join)
        .await
        .expect("the active client must be served");
}

/// Checks that all sidecars are served if 5,000 of them connect simultaneously. All connections are
/// open before the first client sends its request, as after a failover.
#[tokio::test(start_paused = true)]
async fn serves_five_thousand_sidecars_that_connect_simultaneously() {
    let _clock = trilby_fake_kube::uptime::hold_clock();
    let server = Server::start(TIMEOUT).await;
    let mut connections = Vec::new();
    for _ in 0..5_000 {
        connections.push(server.connect().await);
    }
    let mut clients = Vec::new();
    for (number, connection) in connections.iter_mut().enumerate() {
        let client = Client::open(connection, host(&format!("host-{number}"), &[])).await;
        clients.push(client.expect("the connection is open"));
    }
    assert_eq!(server.accepted(), 5_000, "a client had to reconnect");
}

/// Checks that unsolicited acknowledgments from one stream do not prevent other streams from
/// receiving their table.
#[tokio::test(start_paused = true)]
async fn unexpected_messages_are_ignored() {
    let server = Server::start(TIMEOUT).await;
    let odd = server.join(host("a", &["x"])).await;
    for version in [0, 1, 2, u64::MAX] {
        for operation in [
            HostOperation::Unlock,
            HostOperation::Update,
            HostOperation::Lock,
        ] {
            odd.acknowledge(operation, version).await;
        }
    }
    let other = Host {
        namespace: "other".into(),
        ..host("b", &["x"])
    };
    let mut other = server.join(other).await;
    timeout(TEST_TIMEOUT, other.unlocked(1))
        .await
        .expect("another namespace is not affected");
    drop(odd);
    let mut next = server.join(host("c", &["x"])).await;
    let table = timeout(TEST_TIMEOUT, next.settled(&["x"])).await.unwrap();
    assert_eq!(table.tables.unwrap().entries["x"].load_map.len(), 1);
}

#[tokio::test(start_paused = true)]
async fn rejects_host_with_too_many_actor_types() {
    let server = Server::in_memory(TIMEOUT).await;
    let mut greedy = host("10.0.0.1:50002", &[]);
    greedy.entities = (0..80_000).map(|number| format!("{number:06}")).collect();
    let result = Client::open(&mut server.connect().await, greedy.clone()).await;
    assert_eq!(result.err().unwrap().code(), Code::InvalidArgument);
    assert_eq!(server.state().await, json!({}));
    greedy.entities.truncate(4_000);
    let table = server.join(greedy).await.unlocked(1).await;
    assert_eq!(table.tables.unwrap().entries.len(), 4_000);
}

fn table_size(server: &Server) -> usize {
    let bytes = sample(server, "dapr_placement_table_size_bytes");
    bytes.unwrap().parse().unwrap()
}

#[tokio::test]
async fn full_windows_of_small_messages_do_not_close_the_connection() {
    let server = Server::start(TIMEOUT).await;
    let mut client = RawClient::handshake(TcpStream::connect(server.address).await.unwrap()).await;
    let path = "/dapr.proto.placement.v1.Placement/ReportDaprStatus";
    assert!(client.fill_windows(path, 1).await > 1_000);
}
