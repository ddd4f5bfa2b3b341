//! Tests of how other local processes can access the store's unauthenticated API.

use std::net::TcpStream;

use rstest::rstest;
use trilby_test_http::{Http, local_url};
use trilby_test_process::free_ports;

use crate::{
    replica::{DEADLINE, Replica},
    sidecar::{Jobs, job},
};

#[tokio::test]
#[ignore = "needs etcd"]
async fn etcd_has_no_json_gateway() {
    let [port] = free_ports().unwrap();
    let [replica] = Replica::cluster(&[&format!("--etcd-client-port={port}")]);
    replica.wait_for_health(200).await;
    let url = local_url(port, "/v3/kv/range");
    let http = Http::with_timeout(DEADLINE);
    let response = http.send("POST", &url, r#"{"key":"AA=="}"#).await.unwrap();
    assert_eq!(response.status, 404, "{response:?}");
}

#[rstest]
#[case::etcd(false)]
#[case::in_process(true)]
#[tokio::test]
#[ignore = "needs etcd"]
async fn a_socket_replaces_the_port(#[case] in_process: bool) {
    let [port] = free_ports().unwrap();
    let directory = tempfile::tempdir().unwrap();
    let socket = directory.path().join("run/etcd.sock");
    let [mut replica] = Replica::cluster(&[
        &format!("--etcd-client-port={port}"),
        &format!("--etcd-client-socket={}", socket.display()),
        &format!("--etcd-in-process={in_process}"),
    ]);
    let mut client = replica.client().await;
    client.schedule_job(job("kept")).await.unwrap();
    assert!(TcpStream::connect(("localhost", port)).is_err());
    let has_etcd_metrics = replica.metrics().await.contains("etcd_server_has_leader 1");
    assert_eq!(has_etcd_metrics, !in_process);
    // The killed process leaves its socket behind.
    replica.restart();
    assert_eq!(Jobs::open(&replica).await.succeed().await, "kept");
}
