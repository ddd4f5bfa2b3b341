//! Tests that no burst of small messages closes a connection whose windows admit it.

use rstest::rstest;
use tokio::net::TcpStream;
use trilby_fake_kube::RawClient;
use trilby_test_process::free_ports;

use crate::replica::Replica;

/// A sidecar acknowledges its jobs on up to three streams.
#[rstest]
#[case::default("--tenant-limits=false")]
#[case::tenant_limits("--tenant-limits")]
#[tokio::test]
#[ignore = "needs etcd"]
async fn every_port_accepts_full_windows(#[case] flag: &str) {
    let [admin, store] = free_ports().unwrap();
    let ports = [
        format!("--admin-port={admin}"),
        format!("--etcd-client-port={store}"),
    ];
    let [replica] = Replica::cluster(&[flag, "--etcd-in-process", &ports[0], &ports[1]]);
    replica.wait_for_health(200).await;
    for (address, path, streams) in [
        (
            replica.address(),
            "/dapr.proto.scheduler.v1.Scheduler/WatchJobs",
            3,
        ),
        (
            format!("127.0.0.1:{admin}"),
            "/trilby.backup.v1.Restores/Unknown",
            0,
        ),
        (format!("127.0.0.1:{store}"), "/etcdserverpb.Watch/Watch", 2),
    ] {
        let mut client = RawClient::handshake(TcpStream::connect(address).await.unwrap()).await;
        assert!(client.fill_windows(path, streams).await >= 1_000, "{path}");
    }
}
