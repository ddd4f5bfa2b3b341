//! Tests the backlog that autoscalers read.

use std::time::Duration;

use tokio::time::sleep;
use trilby_test_process::Wait;

use crate::{
    replica::{DEADLINE, Replica},
    sidecar::{Jobs, job, later},
};

const DUE: u64 = 60;
const FLUSH_TIME: Duration = Duration::from_millis(250);

async fn until(condition: &str, check: impl AsyncFnMut() -> bool) {
    let wait = Wait::new(condition, DEADLINE).every(Duration::from_millis(10));
    wait.holds(check).await.unwrap();
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn every_replica_reports_the_whole_backlog_or_fails() {
    let mut replicas: [Replica; 3] = Replica::cluster(&[]);
    for replica in &replicas {
        replica.wait_for_hosts(3).await;
    }
    let mut client = replicas[0].client().await;
    client.schedule_job(later("tomorrow")).await.unwrap();
    for number in 0..DUE {
        client.schedule_job(job(&number.to_string())).await.unwrap();
    }
    // One replica's jobs are in flight. The others wait for a sidecar.
    let mut unacknowledged = Jobs::open(&replicas[1]).await;
    unacknowledged.next().await.unwrap();
    for replica in &replicas {
        let is_complete = async || replica.backlog("app").await == Some(DUE);
        until("the replica counts all due jobs", is_complete).await;
        let is_idle = async || replica.backlog("other").await == Some(0);
        until("another app has no backlog", is_idle).await;
    }

    let [lost, survivor, _] = &mut replicas;
    lost.kill();
    until("the other replicas take over", async || {
        let backlog = survivor.backlog("app").await;
        assert!(matches!(backlog, None | Some(DUE..)), "{backlog:?}");
        backlog.is_some()
    })
    .await;
}

/// A sidecar that works off a backlog sends each acknowledgment in its own HTTP/2 frame.
#[tokio::test]
#[ignore = "needs etcd"]
async fn a_burst_of_acknowledgments_does_not_close_the_connection() {
    let [replica] = Replica::cluster(&[]);
    replica.wait_for_hosts(1).await;
    let mut client = replica.client().await;
    let mut jobs = Jobs::open(&replica).await;
    client.schedule_job(job("before")).await.unwrap();
    assert_eq!(jobs.succeed().await, "before");

    let frozen = replica.freeze();
    for id in 1_000..11_000 {
        jobs.acknowledge(id).await;
        tokio::task::yield_now().await;
    }
    drop(frozen);
    client.schedule_job(job("after")).await.unwrap();
    assert_eq!(jobs.succeed().await, "after");
}

/// A busy scheduler reads a sidecar's last acknowledgments together with the reset of its stream.
#[tokio::test]
#[ignore = "needs etcd"]
async fn jobs_that_are_acknowledged_just_before_a_reset_are_not_repeated() {
    let [replica] = Replica::cluster(&[]);
    replica.wait_for_hosts(1).await;
    let mut client = replica.client().await;
    let mut jobs = Jobs::open(&replica).await;
    let mut finished = Vec::new();
    for number in 0..DUE {
        client.schedule_job(job(&number.to_string())).await.unwrap();
        finished.push(jobs.next().await.unwrap().id);
    }
    client.schedule_job(job("unfinished")).await.unwrap();
    jobs.next().await.unwrap();

    let frozen = replica.freeze();
    for id in finished {
        jobs.acknowledge(id).await;
    }
    // The client sends its frames from another task.
    sleep(FLUSH_TIME).await;
    drop(jobs);
    sleep(FLUSH_TIME).await;
    drop(frozen);

    assert_eq!(
        Jobs::open(&replica).await.next().await.unwrap().name,
        "unfinished"
    );
    let has_one_job = async || replica.backlog("app").await == Some(1);
    until("only the unfinished job remains", has_one_job).await;
}
