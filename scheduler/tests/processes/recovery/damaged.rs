//! Tests volumes that have data, but cannot be part of a quorum.

use std::{
    fs::{self, File},
    os::unix::fs::FileExt,
};

use trilby_proto::backup::v1::{
    BeginRequest, ImportRequest, Job, RecoverRequest,
    replica_report::State::{Corrupt, Empty, EtcdFails, HasQuorum, NoQuorum},
    restores_client::RestoresClient,
};

use super::{back_up, member, plan_for, recover, wait_until_current};
use crate::deployment::{Deployment, eventually};

/// Stores a copy of `job` in a restore that never finishes. A backup must omit that copy.
async fn begin_restore(hosts: &Deployment, mut job: Job) {
    let mut client = RestoresClient::new(hosts.admin(0).await);
    let begun = client.begin(BeginRequest::default()).await.unwrap();
    job.name += "-held";
    let request = ImportRequest {
        restore: begun.into_inner().restore,
        jobs: vec![job],
        ..ImportRequest::default()
    };
    assert_eq!(client.import(request).await.unwrap().get_ref().skipped, 0);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn a_corrupt_volume_does_not_count_toward_a_quorum() {
    let mut hosts = Deployment::new().await;
    hosts.add(0..3, 3).await;
    hosts.store_through(0).await;
    wait_until_current(&hosts, 0).await;
    hosts.replica(1).kill();
    hosts.replicas[2] = None;
    // Only the two header pages stay valid.
    let path = member(&mut hosts, 1).join("snap/db");
    let database = File::options().write(true).open(path).unwrap();
    database.write_all_at(&vec![0xFF; 1 << 20], 8192).unwrap();
    (1..3).for_each(|index| hosts.start(index, 3));

    let planned = plan_for(&hosts, 1, &[NoQuorum, Corrupt, Empty]).await;
    assert_eq!((&*planned.survivor, &*planned.refusal), ("scheduler-0", ""));
    assert_eq!(planned.joining, ["scheduler-2"]);
    assert!(back_up(&hosts, 1, true).await.is_err());
    let request = RecoverRequest {
        accepted_time: planned.replicas[0].last_quorum,
        ..RecoverRequest::default()
    };
    recover(&hosts, 0, request).await.unwrap();

    let planned = plan_for(&hosts, 0, &[HasQuorum, Corrupt, HasQuorum]).await;
    assert_eq!(planned.damaged, ["scheduler-1"]);
    hosts.replicas[1] = None;
    hosts.add(1..2, 3).await;
    hosts.check(3).await;
}

/// Without the log, the replica would look empty and found a new cluster on the old database.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn the_jobs_of_a_replica_that_has_lost_its_log_can_be_backed_up() {
    let mut hosts = Deployment::new().await;
    hosts.add(0..1, 1).await;
    hosts.store_through(0).await;
    let (_, jobs) = back_up(&hosts, 0, false).await.unwrap();
    begin_restore(&hosts, jobs[0].clone()).await;
    wait_until_current(&hosts, 0).await;
    hosts.replica(0).kill();
    fs::remove_dir_all(member(&mut hosts, 0).join("wal")).unwrap();
    hosts.start(0, 1);

    let refusal = plan_for(&hosts, 0, &[EtcdFails]).await.refusal;
    assert!(refusal.contains("backup --from=scheduler-0"), "{refusal}");
    assert_eq!(back_up(&hosts, 0, true).await.unwrap().1, jobs);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn a_learner_is_not_chosen_as_the_survivor() {
    let mut hosts = Deployment::new().await;
    hosts.add(0..1, 1).await;
    hosts.store_through(0).await;
    hosts.start(0, 2);
    // The learner is never promoted, because the voter cannot reach its gRPC port.
    hosts.start(1, 2);
    hosts.replica(1).restart_with("--listen-address=127.0.0.3");
    eventually("the learner has the job", async || {
        let (_, jobs) = back_up(&hosts, 1, true).await.ok()?;
        (jobs.len() == 1).then_some(())
    })
    .await;
    hosts.replicas[0] = None;
    hosts.start(0, 2);

    let planned = plan_for(&hosts, 1, &[Empty, NoQuorum]).await;
    assert!(planned.replicas[1].database.as_ref().unwrap().is_learner);
    let refusal = planned.refusal;
    assert!(refusal.contains("no replica is a voter"), "{refusal}");
}
