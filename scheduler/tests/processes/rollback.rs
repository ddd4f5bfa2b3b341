//! Tests that Dapr's scheduler can take over a replica's etcd data at any moment.

use std::collections::HashSet;

use futures::future::try_join_all;
use trilby_proto::etcd::{RangeRequest, kv_client::KvClient};
use trilby_scheduler_core::etcd::{keys::JOBS, pagination::prefix_end};
use trilby_test_process::free_ports;

use crate::{replica::Replica, sidecar::later};

const BURSTS: usize = 5;
const BURST: usize = 200;

/// Counts the distinct revisions among the stored jobs. Reads the jobs from the etcd that listens
/// on `port`.
async fn revisions(port: u16) -> usize {
    let endpoint = trilby_net::http2::endpoint(format!("http://127.0.0.1:{port}")).unwrap();
    let request = RangeRequest {
        key: JOBS.into(),
        range_end: prefix_end(JOBS.as_bytes()).into(),
        ..RangeRequest::default()
    };
    let jobs = KvClient::new(endpoint.connect_lazy()).range(request).await;
    let jobs = jobs.unwrap().into_inner().kvs.into_iter();
    jobs.map(|job| job.mod_revision)
        .collect::<HashSet<_>>()
        .len()
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn concurrent_jobs_do_not_share_a_revision() {
    let [port] = free_ports().unwrap();
    let [replica] = Replica::cluster(&[&format!("--etcd-client-port={port}")]);
    let client = replica.client().await;
    for burst in 0..BURSTS {
        let names = (0..BURST).map(|number| format!("{burst}-{number}"));
        let requests = names.map(async |name| client.clone().schedule_job(later(&name)).await);
        try_join_all(requests).await.unwrap();
    }
    assert_eq!(revisions(port).await, BURSTS * BURST);
}
