//! Tests the migration of jobs from the in-process store to etcd.

use futures::future::try_join_all;
use tonic::Code;
use trilby_proto::scheduler::v1::{DeleteJobRequest, GetJobRequest, ListJobsRequest};

use crate::{
    deployment::eventually,
    replica::Replica,
    sidecar::{job, later, metadata},
};

/// Number of jobs to migrate. It exceeds the migration's page size.
const JOBS: usize = 1100;

#[tokio::test]
#[ignore = "needs etcd"]
async fn migration_neither_replaces_newer_jobs_nor_restores_deleted_ones() {
    let [mut source] = Replica::cluster(&["--etcd-in-process"]);
    let [mut replica] = Replica::cluster(&[]);
    tokio::join!(source.wait_for_hosts(1), replica.wait_for_hosts(1));
    let client = source.client().await;
    let all =
        (0..JOBS).map(async |index| client.clone().schedule_job(later(&index.to_string())).await);
    try_join_all(all).await.unwrap();
    source.kill();
    replica.client().await.schedule_job(job("0")).await.unwrap();

    let store = source.data_dir().join("default-scheduler-0/store");
    assert!(store.exists());
    replica.restart_with(&format!(
        "--etcd-migrate-from={}",
        source.data_dir().display()
    ));
    // This name sorts last, so the job has not been moved yet.
    let delete = DeleteJobRequest {
        name: "999".into(),
        metadata: Some(metadata("app")),
    };
    let mut client = replica.client().await;
    while let Err(status) = client.delete_job(delete.clone()).await {
        assert_eq!(status.code(), Code::Cancelled, "{status}");
    }
    let is_moved = async || (!store.exists()).then_some(());
    eventually("the file store is moved away", is_moved).await;

    replica.wait_for_hosts(1).await;
    let mut client = replica.client().await;
    let metadata = Some(metadata("app"));
    let newer = GetJobRequest {
        name: "0".into(),
        metadata: metadata.clone(),
    };
    let newer = client
        .get_job(newer)
        .await
        .unwrap()
        .into_inner()
        .job
        .unwrap();
    assert_eq!(newer.due_time.as_deref(), Some("0s"));
    let listed = client
        .list_jobs(ListJobsRequest { metadata })
        .await
        .unwrap();
    assert_eq!(listed.into_inner().jobs.len(), JOBS - 1);
}
