//! Tests of the lease between two replicas.

use std::time::Duration;

use rstest::rstest;
use tokio::time::{sleep, timeout};
use tonic::{Code, Streaming};
use trilby_fake_kube::{Condition, Relay};
use trilby_proto::scheduler::v1::{WatchHostsRequest, WatchHostsResponse};
use trilby_scheduler_core::election::{EXPIRY, TERM};
use trilby_test_postgres::ROLE;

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

/// Starts a leader that advertises the address of a relay.
async fn leader_behind_a_relay(database: &Installation) -> (Scheduler, Relay) {
    database.set_url("invalid");
    let mut leader = database.launch();
    let relay = Relay::start(leader.address().parse().unwrap()).await;
    let flag = format!("--override-broadcast-host-port={}", relay.address);
    leader.replica.restart_with(&flag);
    database.reset_files();
    leader.wait_for_health(200).await;
    (leader, relay)
}

/// Returns a leader that cannot reconnect, and a standby that keeps its open connection.
async fn leader_that_has_lost_the_database(database: &Installation) -> (Scheduler, Scheduler) {
    let leader = database.start().await;
    let backends = format!("SELECT array_agg(pid) FROM pg_stat_activity WHERE usename = '{ROLE}'");
    let backends = database.sql(&backends);
    let standby = database.start().await;
    eventually("the leader knows the standby", async || {
        leader.log().contains("found another replica").then_some(())
    })
    .await;
    database.set_url("invalid");
    database.sql(&format!(
        "SELECT pg_terminate_backend(unnest('{backends}'::int[]))"
    ));
    (leader, standby)
}

/// Opens a stream of the hosts, and skips its first list.
async fn watch_hosts(scheduler: &Scheduler) -> Streaming<WatchHostsResponse> {
    let hosts = scheduler
        .client()
        .await
        .watch_hosts(WatchHostsRequest {})
        .await;
    let mut hosts = hosts.unwrap().into_inner();
    assert!(hosts.message().await.unwrap().is_some());
    hosts
}

#[rstest]
#[case::terminated(|leader: &mut Scheduler| leader.terminate())]
#[case::killed(|leader: &mut Scheduler| leader.replica.kill())]
#[tokio::test]
#[ignore = "needs PostgreSQL"]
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
#[ignore = "needs PostgreSQL"]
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
#[ignore = "needs PostgreSQL"]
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
#[ignore = "needs PostgreSQL"]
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

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_leader_that_alone_has_lost_the_database_sends_its_sidecars_to_the_next_one() {
    let database = Installation::new();
    let (old, new) = leader_that_has_lost_the_database(&database).await;
    let mut hosts = watch_hosts(&old).await;
    let next = timeout(DEADLINE, hosts.message()).await.unwrap();
    assert_eq!(next.unwrap().unwrap().hosts[0].address, new.address());
    new.schedule_eventually(job("new")).await;
    assert_eq!(Jobs::open(&new).await.succeed().await, "new");
}

/// daprd asks another replica for the leader only after its `WatchHosts` stream has been closed.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_leader_that_reaches_neither_the_database_nor_a_replica_lets_its_sidecars_go() {
    let database = Installation::new();
    let (old, other) = leader_that_has_lost_the_database(&database).await;
    let _frozen = other.freeze();
    let mut hosts = watch_hosts(&old).await;
    let next = timeout(DEADLINE, hosts.message()).await.unwrap();
    assert_eq!(next.unwrap(), None);
}

/// daprd cancels its running jobs whenever its `WatchHosts` stream changes or is closed.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn neither_a_reset_between_replicas_nor_an_outage_makes_sidecars_reconnect() {
    let mut database = Installation::new();
    let (leader, relay) = leader_behind_a_relay(&database).await;
    let standby = database.start().await;
    let mut first = watch_hosts(&leader).await;
    let mut second = watch_hosts(&standby).await;
    let faults = async {
        sleep(Duration::from_secs(1)).await;
        relay.network.cut();
        sleep(Duration::from_secs(1)).await;
        database.postgres.stop().unwrap();
        sleep(EXPIRY + TERM).await;
        database.postgres.restart().unwrap();
        leader.schedule_eventually(job("new")).await;
        standby.wait_for_health(200).await;
    };
    tokio::select! {
        () = faults => {}
        next = first.message() => panic!("the leader sent {next:?}"),
        next = second.message() => panic!("the standby sent {next:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn an_unreachable_leader_resigns_once_it_has_no_sidecars() {
    let database = Installation::new();
    let (leader, relay) = leader_behind_a_relay(&database).await;
    let jobs = Jobs::open(&leader).await;
    let standby = database.start().await;
    let mut hosts = watch_hosts(&standby).await;
    relay.network.set(Condition::Silent);
    sleep(EXPIRY + TERM).await;
    assert_eq!(database.epoch(), 1);

    drop(jobs);
    let next = timeout(DEADLINE, hosts.message()).await.unwrap();
    assert_eq!(next.unwrap().unwrap().hosts[0].address, standby.address());
    standby.schedule_eventually(job("new")).await;
    leader.wait_for_leader(&standby).await;
}
