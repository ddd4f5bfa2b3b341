//! Tests what a starting replica reads from etcd.

use trilby_proto::{
    etcd::{PutRequest, RequestOp, TxnRequest, kv_client::KvClient, request_op::Request},
    scheduler::v1::DeleteJobRequest,
};
use trilby_scheduler_core::etcd::keys::COUNTERS;
use trilby_test_process::free_ports;

use crate::{
    replica::{Replica, get},
    sidecar::{Jobs, job, later, metadata},
};

/// The number of jobs that are stored and deleted before the restart.
const DELETED_JOBS: usize = 50;

/// Checks that a load replays none of etcd's history, whose size in bytes is unknown.
#[tokio::test]
#[ignore = "needs etcd"]
async fn a_load_does_not_read_deleted_jobs() {
    let [port] = free_ports().unwrap();
    let [mut replica] = Replica::cluster(&[&format!("--etcd-client-port={port}")]);
    let mut client = replica.client().await;
    for name in ["a", "c"] {
        client.schedule_job(later(name)).await.unwrap();
    }
    slow_down_loading(port).await;
    for number in 0..DELETED_JOBS {
        let name = format!("deleted-{number}");
        client.schedule_job(later(&name)).await.unwrap();
        let metadata = Some(metadata("app"));
        let request = DeleteJobRequest { name, metadata };
        client.delete_job(request).await.unwrap();
    }
    client.schedule_job(job("last")).await.unwrap();

    replica.restart();
    assert_eq!(Jobs::open(&replica).await.succeed().await, "last");
    let events = watch_events(port).await;
    assert!(events < DELETED_JOBS, "etcd sent {events} watch events");
}

/// Stores many counters between those of the jobs `a` and `c`. A load has to read all of them, so it
/// takes as long as that of a large store.
async fn slow_down_loading(port: u16) {
    let endpoint = trilby_net::http2::endpoint(format!("http://127.0.0.1:{port}")).unwrap();
    let mut etcd = KvClient::new(endpoint.connect_lazy());
    for batch in 0..12 {
        let put = |number| RequestOp {
            request: Some(Request::RequestPut(PutRequest {
                key: format!("{COUNTERS}app||default||app||b-{batch}-{number}").into(),
                ..PutRequest::default()
            })),
        };
        let transaction = TxnRequest {
            success: (0..5000).map(put).collect(),
            ..TxnRequest::default()
        };
        etcd.txn(transaction).await.unwrap();
    }
}

/// Returns the number of events that the etcd at `port` has sent to watches since its start.
async fn watch_events(port: u16) -> usize {
    let metrics = get(port, "/metrics").await.body;
    let mut lines = metrics.lines();
    let count = lines.find_map(|line| line.strip_prefix("etcd_debugging_mvcc_events_total "));
    count.unwrap().parse().unwrap()
}
