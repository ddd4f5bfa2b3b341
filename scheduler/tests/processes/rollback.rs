//! Tests that a replica leaves its etcd data in a state that Dapr's scheduler can use.

use std::collections::HashSet;

use futures::future::try_join_all;
use tokio::time::{Duration, sleep, timeout};
use tonic::transport::Endpoint;
use trilby_cluster::free_ports;
use trilby_proto::etcd::{RangeRequest, kv_client::KvClient};
use trilby_scheduler_core::{name::JOBS, pagination::prefix_end};

use crate::{
    replica::{DEADLINE, Replica},
    sidecar::later,
};

const BURST: usize = 200;

/// Counts the distinct revisions among the stored jobs. Reads the jobs from the etcd that listens
/// on `port`.
async fn revisions(port: u16) -> usize {
    let endpoint = Endpoint::from_shared(format!("http://127.0.0.1:{port}")).unwrap();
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
async fn the_last_replica_gives_each_job_its_own_revision_before_it_exits() {
    let [port] = free_ports().unwrap();
    let [mut replica] = Replica::cluster(&[&format!("--etcd-client-port={port}")]);
    let (client, mut stored) = (replica.client().await, 0);
    let shared = async {
        // Group commit begins shortly after the replica accepts its first jobs.
        while stored == 0 || revisions(port).await == stored {
            let names = (stored..stored + BURST).map(|number| number.to_string());
            let requests = names.map(async |name| client.clone().schedule_job(later(&name)).await);
            stored += try_join_all(requests).await.unwrap().len();
        }
    };
    timeout(DEADLINE, shared)
        .await
        .expect("some jobs should share a revision");

    replica.terminate();
    let exited = async {
        while !replica.has_exited() {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(DEADLINE, exited)
        .await
        .expect("the replica should exit");

    replica.restart();
    replica.wait_for_hosts(1).await;
    assert_eq!(revisions(port).await, stored);
}
