//! Tests of the lease between two replicas.

use std::time::Duration;

use rstest::rstest;
use tokio::time::{sleep, timeout};
use tonic::Code;
use trilby_cluster::postgres::ROLE;
use trilby_proto::scheduler::v1::WatchHostsRequest;

use super::installation::{Installation, Scheduler};
use crate::{
    deployment::eventually,
    replica::DEADLINE,
    sidecar::{Jobs, job, later},
};

async fn leader_and_standby(database: &Installation) -> (Scheduler, Scheduler) {
    let leader = database.start().await;
    let standby = database.start().await;
    leader.wait_for_leader(&leader).await;
    standby.wait_for_leader(&leader).await;
    (leader, standby)
}

#[rstest]
#[case::terminated(|leader: &mut Scheduler| leader.terminate())]
#[case::killed(|leader: &mut Scheduler| leader.replica.kill())]
#[tokio::test]
async fn the_standby_delivers_only_what_the_leader_left(#[case] stop: fn(&mut Scheduler)) {
    let database = Installation::new();
    let (mut leader, standby) = leader_and_standby(&database).await;
    let status = standby.schedule(job("refused")).await.unwrap_err();
    assert_eq!(status.code(), Code::Cancelled, "{status}");

    let mut hourly = job("hourly");
    hourly.job.as_mut().unwrap().schedule = Some("@every 1h".into());
    leader.schedule(hourly).await.unwrap();
    let mut jobs = Jobs::open(&leader).await;
    assert_eq!(jobs.succeed().await, "hourly");
    let is_counted = async || {
        let counters = database.sql("SELECT count(counter) FROM trilby.jobs");
        (counters == "1").then_some(())
    };
    eventually("the tick is stored", is_counted).await;
    leader.schedule(job("unfinished")).await.unwrap();
    assert_eq!(jobs.next().await.unwrap().name, "unfinished");

    stop(&mut leader);
    standby.wait_for_leader(&standby).await;
    let mut jobs = Jobs::open(&standby).await;
    assert_eq!(jobs.succeed().await, "unfinished");
    standby.schedule(job("new")).await.unwrap();
    assert_eq!(jobs.succeed().await, "new");

    leader.replica.restart();
    leader.wait_for_leader(&standby).await;
}

/// daprd does not switch replicas while a call waits for a dead one, so it must learn early where to
/// send new calls.
#[tokio::test]
async fn the_standby_stands_in_for_a_dead_leader_without_its_lease() {
    let database = Installation::new();
    let (mut leader, standby) = leader_and_standby(&database).await;
    leader.replica.kill();
    standby.wait_for_leader(&standby).await;
    let status = standby.schedule(job("refused")).await.unwrap_err();
    assert_eq!(status.code(), Code::Cancelled, "{status}");

    // The leader returns before its lease has expired.
    leader.replica.restart();
    standby.wait_for_leader(&leader).await;
    leader.schedule_eventually(job("new")).await;
}

#[tokio::test]
async fn a_terminated_leader_releases_its_lease() {
    let database = Installation::new();
    let mut leader = database.start().await;
    let holder = || database.sql("SELECT address FROM trilby.lease");
    assert_eq!(holder(), leader.address());
    leader.terminate();
    eventually("the leader exits", async || {
        leader.replica.has_exited().then_some(())
    })
    .await;
    assert_eq!(holder(), "");
}

#[tokio::test]
async fn a_leader_that_was_frozen_neither_writes_nor_fires() {
    let database = Installation::new();
    let (old, new) = leader_and_standby(&database).await;
    let mut stale_jobs = Jobs::open(&old).await;
    let mut client = old.client().await;
    // The job is in the old leader's memory, and becomes due while that leader is frozen.
    let mut soon = job("soon");
    soon.job.as_mut().unwrap().due_time = Some("8s".into());
    client.schedule_job(soon).await.unwrap();
    sleep(Duration::from_millis(500)).await;

    let frozen = old.freeze();
    let mut stale_write = tokio::task::JoinSet::new();
    stale_write.spawn(async move { client.schedule_job(later("stale")).await });
    new.wait_for_leader(&new).await;
    assert_eq!(Jobs::open(&new).await.next().await.unwrap().name, "soon");
    drop(frozen);

    let status = stale_write.join_all().await.remove(0).unwrap_err();
    let retryable = [Code::Cancelled, Code::Unavailable];
    assert!(retryable.contains(&status.code()), "{status}");
    old.wait_for_leader(&new).await;
    assert!(!new.names().await.contains("stale"));
    let delivery = timeout(Duration::from_millis(500), stale_jobs.try_next()).await;
    assert!(!matches!(delivery, Ok(Ok(Some(_)))), "{delivery:?}");
}

/// daprd asks another replica for the leader only after its `WatchHosts` stream has been closed.
#[tokio::test]
async fn a_leader_that_alone_has_lost_the_database_lets_its_sidecars_go() {
    let database = Installation::new();
    let old = database.start().await;
    let backends = format!("SELECT array_agg(pid) FROM pg_stat_activity WHERE usename = '{ROLE}'");
    let backends = database.sql(&backends);
    let new = database.start().await;
    let hosts = old.client().await.watch_hosts(WatchHostsRequest {}).await;
    let mut hosts = hosts.unwrap().into_inner();
    assert!(hosts.message().await.unwrap().is_some());

    // The standby keeps its open connection.
    database.set_url("invalid");
    database.sql(&format!(
        "SELECT pg_terminate_backend(unnest('{backends}'::int[]))"
    ));
    let next = timeout(DEADLINE, hosts.message()).await.unwrap();
    assert_eq!(next.unwrap(), None);
    new.schedule_eventually(job("new")).await;
    assert_eq!(Jobs::open(&new).await.succeed().await, "new");
}
