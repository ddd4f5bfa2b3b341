//! Tests that kill a scheduler while it is accepting jobs. The scheduler uses the in-process store.

use std::{collections::BTreeSet, time::Duration};

use futures::future::join_all;
use rand::random_range;
use tokio::time::sleep;
use tonic::transport::Channel;
use trilby_proto::scheduler::v1::{ListJobsRequest, scheduler_client::SchedulerClient};

use crate::{
    replica::Replica,
    sidecar::{later, metadata},
};

const KILLS: u32 = 10;
const CALLERS: u32 = 16;

#[tokio::test]
#[ignore = "needs etcd"]
async fn acknowledged_jobs_survive_each_kill() {
    let [mut replica] = Replica::cluster(&["--etcd-in-process"]);
    let mut acknowledged = BTreeSet::new();
    for kill in 0..KILLS {
        let client = replica.client().await;
        let callers =
            (0..CALLERS).map(|caller| schedule(client.clone(), format!("{kill}-{caller}")));
        let killed = async {
            sleep(Duration::from_millis(random_range(100..500))).await;
            replica.kill();
        };
        let (stored, ()) = tokio::join!(join_all(callers), killed);
        acknowledged.extend(stored.into_iter().flatten());
        replica.restart();
        let request = ListJobsRequest {
            metadata: Some(metadata("app")),
        };
        let listed = replica.client().await.list_jobs(request).await.unwrap();
        let jobs = listed.into_inner().jobs.into_iter();
        let jobs: BTreeSet<_> = jobs.map(|job| job.name).collect();
        let missing: Vec<_> = acknowledged.difference(&jobs).collect();
        assert!(missing.is_empty(), "{missing:?}");
    }
    assert!(!acknowledged.is_empty());
}

/// Schedules jobs one after another until a request fails. Returns the names of the acknowledged
/// jobs.
async fn schedule(mut client: SchedulerClient<Channel>, prefix: String) -> Vec<String> {
    let mut acknowledged = Vec::new();
    loop {
        let later = later(&format!("{prefix}-{}", acknowledged.len()));
        let name = later.name.clone();
        if client.schedule_job(later).await.is_err() {
            return acknowledged;
        }
        acknowledged.push(name);
    }
}
