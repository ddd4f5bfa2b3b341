//! Integration tests that run real scheduler and etcd processes and call them as a sidecar would.
//! They check that jobs are delivered even when processes are killed.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "tests may panic on failure"
)]

mod api_server;
mod backlog;
mod capacity;
mod cli;
mod client_api;
mod clocks;
mod concurrency;
mod dapr_1_19;
mod deaths;
mod deployment;
mod formats;
mod kills;
mod loading;
mod migration;
mod postgres;
mod recovery;
mod replica;
mod rollback;
mod scaling;
mod sidecar;
mod slow_etcd;
mod small_messages;

use std::collections::BTreeSet;

use rstest::rstest;
use tokio::time::timeout;
use tonic::Code;
use trilby_proto::scheduler::v1::{
    DeleteJobRequest, GetJobRequest, Job, ListJobsRequest, WatchHostsRequest,
};

use replica::{DEADLINE, Replica};
use sidecar::{Jobs, job, later, metadata};

use crate::deployment::eventually;

#[rstest]
#[case::etcd(&[])]
#[case::in_process(&["--etcd-in-process"])]
#[tokio::test]
#[ignore = "needs etcd"]
async fn stores_delivers_and_deletes_jobs(#[case] flags: &[&str]) {
    let [replica] = Replica::cluster(flags);
    let mut client = replica.client().await;
    let mut later = job("later");
    later.job = Some(Job {
        schedule: Some("@every 1h".into()),
        ..Job::default()
    });
    for request in [later.clone(), job("now")] {
        client.schedule_job(request).await.unwrap();
    }
    let again = client.schedule_job(later).await.unwrap_err();
    assert_eq!(again.code(), Code::AlreadyExists);

    let mut jobs = Jobs::open(&replica).await;
    let delivered = jobs.next().await.unwrap();
    assert_eq!((&*delivered.name, delivered.id), ("now", 1));
    assert_eq!(delivered.data.unwrap().value, b"now");
    assert_eq!(delivered.metadata, Some(metadata("app")));
    jobs.acknowledge(1).await;

    let list = ListJobsRequest {
        metadata: Some(metadata("app")),
    };
    let remaining = eventually("the completed job is deleted", async || {
        let listed = client.list_jobs(list.clone()).await.unwrap().into_inner();
        (listed.jobs.len() == 1).then_some(listed.jobs)
    })
    .await;
    assert_eq!(remaining[0].name, "later");
    let delete = DeleteJobRequest {
        name: "later".into(),
        metadata: Some(metadata("app")),
    };
    client.delete_job(delete).await.unwrap();
    let get = GetJobRequest {
        name: "later".into(),
        metadata: Some(metadata("app")),
    };
    let gone = client.get_job(get).await.unwrap_err();
    assert_eq!(
        (gone.code(), gone.message()),
        (Code::NotFound, "job not found: later")
    );
}

#[rstest]
#[case::etcd(&[])]
#[case::in_process(&["--etcd-in-process"])]
#[tokio::test]
#[ignore = "needs etcd"]
async fn jobs_survive_a_process_crash(#[case] flags: &[&str]) {
    let [mut replica] = Replica::cluster(flags);
    replica
        .client()
        .await
        .schedule_job(job("kept"))
        .await
        .unwrap();
    // The new process needs the old etcd to release its ports and data directory.
    replica.restart();
    assert_eq!(Jobs::open(&replica).await.succeed().await, "kept");
}

#[rstest]
#[case::etcd(&[])]
#[case::in_process(&["--etcd-in-process"])]
#[tokio::test]
#[ignore = "needs etcd"]
async fn concurrent_requests_create_each_job_name_once(#[case] flags: &[&str]) {
    let [replica] = Replica::cluster(flags);
    let client = replica.client().await;
    let calls = (0..300).map(async |call| {
        let result = client
            .clone()
            .schedule_job(later(&(call / 3).to_string()))
            .await;
        result.map(|_| call / 3).map_err(|status| status.code())
    });
    let mut results = futures::future::join_all(calls).await;
    results.retain(|result| *result != Err(Code::AlreadyExists));
    assert_eq!(results, (0..100).map(Ok).collect::<Vec<_>>());
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn replicas_share_jobs_and_take_over_from_a_dead_replica() {
    let mut replicas: [Replica; 3] = Replica::cluster(&[]);
    for replica in &replicas {
        replica.wait_for_hosts(3).await;
    }
    let names: BTreeSet<String> = (0..30).map(|number| format!("job-{number}")).collect();
    for name in &names {
        let mut client = replicas[0].client().await;
        client.schedule_job(job(name)).await.unwrap();
    }
    let [_, second, third] = &replicas;
    let mut streams = [Jobs::open(second).await, Jobs::open(third).await];
    replicas[0].kill();
    let mut delivered = BTreeSet::new();
    let all = async {
        while delivered != names {
            let [one, other] = &mut streams;
            let name = tokio::select! {
                name = one.succeed() => name,
                name = other.succeed() => name,
            };
            delivered.insert(name);
        }
    };
    timeout(DEADLINE, all)
        .await
        .expect("all jobs should be delivered, including those of the dead replica");
    replicas[1].wait_for_hosts(2).await;
}

/// Checks that a crashed replica leaves the cluster even if it restarts at once. Otherwise its jobs
/// would wait for a sidecar that cannot reach the new process, and that sidecar would get no new
/// list of replicas to connect to.
#[tokio::test]
#[ignore = "needs etcd"]
async fn a_restart_after_a_crash_makes_sidecars_reconnect() {
    let mut replicas: [Replica; 3] = Replica::cluster(&[]);
    for replica in &replicas {
        replica.wait_for_hosts(3).await;
    }
    let mut client = replicas[0].client().await;
    let lists = client.watch_hosts(WatchHostsRequest {}).await;
    let mut lists = lists.unwrap().into_inner();
    let mut next_count = async || {
        let list = timeout(DEADLINE, lists.message()).await;
        let list = list.expect("sidecars should get a list");
        list.unwrap().unwrap().hosts.len()
    };
    assert_eq!(next_count().await, 3);

    replicas[1].kill();
    replicas[1].restart();
    assert_eq!(next_count().await, 2);
    assert_eq!(next_count().await, 3);
}

/// Checks that a replica redirects sidecars to the other replicas after it has left the cluster.
/// The replica must keep its port open, because one call that cannot connect blocks all other calls
/// in daprd.
#[tokio::test]
#[ignore = "needs etcd"]
async fn a_replica_that_has_left_sends_sidecars_to_the_others() {
    let replicas: [Replica; 3] = Replica::cluster(&["--shutdown-delay-duration=15s"]);
    for replica in &replicas {
        replica.wait_for_hosts(3).await;
    }
    let mut client = replicas[0].client().await;
    replicas[0].terminate();
    replicas[0].wait_for_health(503).await;
    client.schedule_job(job("taken")).await.unwrap();
    // A second SIGTERM skips the rest of the shutdown delay, so the replica leaves.
    replicas[0].terminate();
    replicas[0].wait_for_hosts(2).await;
    let status = client.schedule_job(job("refused")).await.unwrap_err();
    assert_eq!(
        status.code(),
        Code::Cancelled,
        "daprd tries another replica only after CANCELLED"
    );
}

/// Checks that the only replica sends a changed list before it exits. daprd then replaces its
/// streams, and keeps the results of the activities that finish during the restart.
#[tokio::test]
#[ignore = "needs etcd"]
async fn the_only_replica_makes_sidecars_reconnect_before_it_exits() {
    let [replica] = Replica::cluster(&[]);
    replica.wait_for_hosts(1).await;
    let mut client = replica.client().await;
    let lists = client.watch_hosts(WatchHostsRequest {}).await;
    let mut lists = lists.unwrap().into_inner();
    let first = lists.message().await.unwrap().unwrap();
    replica.terminate();
    let last = timeout(DEADLINE, lists.message()).await.unwrap();
    let mut hosts = last.unwrap().expect("a list should be sent").hosts;
    hosts.dedup();
    assert_eq!(hosts, first.hosts);
}
