//! The scheduler with its etcd, as sidecars meet it: jobs come, whatever is killed.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "a test may fail loudly"
)]

mod capacity;
mod cli;
mod client_api;
mod deaths;
mod kills;
mod migration;
mod replica;
mod rollback;
mod scaling;
mod sidecar;

use std::{collections::BTreeSet, time::Duration};

use rstest::rstest;
use tokio::time::{sleep, timeout};
use tonic::Code;
use trilby_proto::scheduler::v1::{DeleteJobRequest, GetJobRequest, Job, ListJobsRequest};

use replica::{DEADLINE, Replica};
use sidecar::{Jobs, job, later, metadata};

#[rstest]
#[case::etcd(&[])]
#[case::in_process(&["--etcd-in-process"])]
#[tokio::test]
async fn a_job_is_stored_delivered_and_gone(#[case] flags: &[&str]) {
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
    let left = async {
        loop {
            let left = client
                .list_jobs(list.clone())
                .await
                .unwrap()
                .into_inner()
                .jobs;
            if left.len() == 1 {
                return left;
            }
            sleep(Duration::from_millis(5)).await;
        }
    };
    let left = timeout(DEADLINE, left)
        .await
        .expect("what is done is deleted");
    assert_eq!(left[0].name, "later");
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
async fn jobs_survive_the_death_of_the_process(#[case] flags: &[&str]) {
    let [mut replica] = Replica::cluster(flags);
    replica
        .client()
        .await
        .schedule_job(job("kept"))
        .await
        .unwrap();
    // The new process needs the ports and the data of the old etcd.
    replica.restart();
    assert_eq!(Jobs::open(&replica).await.succeed().await, "kept");
}

#[rstest]
#[case::etcd(&[])]
#[case::in_process(&["--etcd-in-process"])]
#[tokio::test]
async fn of_jobs_that_come_at_once_each_name_is_accepted_once(#[case] flags: &[&str]) {
    let [replica] = Replica::cluster(flags);
    let client = replica.client().await;
    let calls = (0..300).map(async |call| {
        let answer = client
            .clone()
            .schedule_job(later(&(call / 3).to_string()))
            .await;
        answer.map(|_| call / 3).map_err(|status| status.code())
    });
    let mut answers = futures::future::join_all(calls).await;
    answers.retain(|answer| *answer != Err(Code::AlreadyExists));
    assert_eq!(answers, (0..100).map(Ok).collect::<Vec<_>>());
}

#[tokio::test]
async fn replicas_share_the_jobs_and_take_over() {
    let mut replicas: [Replica; 3] = Replica::cluster(&[]);
    for replica in &replicas {
        replica.lists(3).await;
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
        .expect("all jobs, with those of the dead replica");
    replicas[1].lists(2).await;
}

/// In daprd all calls wait for one that can't connect.
#[tokio::test]
async fn a_replica_that_has_left_sends_sidecars_to_the_others() {
    let replicas: [Replica; 3] = Replica::cluster(&["--shutdown-delay-duration=15s"]);
    for replica in &replicas {
        replica.lists(3).await;
    }
    let mut client = replicas[0].client().await;
    replicas[0].terminate();
    replicas[0].answers(503).await;
    client.schedule_job(job("taken")).await.unwrap();
    // Ends the delay before it leaves.
    replicas[0].terminate();
    replicas[0].lists(2).await;
    let refused = client.schedule_job(job("refused")).await.unwrap_err();
    assert_eq!(
        refused.code(),
        Code::Cancelled,
        "daprd asks another replica"
    );
}
