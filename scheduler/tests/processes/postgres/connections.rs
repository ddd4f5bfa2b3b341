//! Tests of the ways in which a scheduler reaches its database, and of the durability of writes.

use std::collections::BTreeSet;

use futures::future::try_join_all;
use trilby_test_postgres::{self as postgres, Options, PASSWORD, PgBouncer, ROLE};

use super::installation::{Installation, Scheduler, start_server};
use crate::{
    deployment::eventually,
    sidecar::{Jobs, job, later},
};

fn names() -> BTreeSet<String> {
    (0..20).map(|number| number.to_string()).collect()
}

/// Schedules [`names`] one after another, so that each job has its own commit.
async fn store_jobs(scheduler: &Scheduler) {
    for name in names() {
        scheduler.schedule(later(&name)).await.unwrap();
    }
}

async fn assert_kept_jobs_and_fires(scheduler: &Scheduler) {
    scheduler.schedule_eventually(job("new")).await;
    let mut expected = names();
    expected.insert("new".to_owned());
    assert_eq!(scheduler.names().await, expected);
    assert_eq!(Jobs::open(scheduler).await.succeed().await, "new");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_new_password_needs_no_restart() {
    let database = Installation::new();
    let scheduler = database.start().await;
    store_jobs(&scheduler).await;

    database.sql(&format!("ALTER ROLE {ROLE} PASSWORD '{PASSWORD}@/?#'"));
    database.set_url(&database.postgres.url().replace('@', "%40%2F%3F%23@"));
    database.disconnect();
    assert_kept_jobs_and_fires(&scheduler).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn two_replicas_work_through_pgbouncer_in_transaction_mode() {
    let database = Installation::new();
    let pooler = PgBouncer::start(&database.postgres).unwrap();
    database.set_url(&pooler.url().replace('@', "-wrong@"));
    let leader = database.launch();
    leader.wait_for_log("rejects the login").await;
    database.set_url(&pooler.url());
    leader.wait_for_health(200).await;
    let standby = database.start().await;

    let names = names();
    // Concurrent reads make the pooler open all its server connections.
    let calls = names.iter().map(async |name| {
        standby.names().await;
        leader.schedule(job(name)).await
    });
    try_join_all(calls).await.unwrap();
    assert_eq!(standby.names().await, names);

    leader.terminate();
    standby.wait_for_leader(&standby).await;
    let mut jobs = Jobs::open(&standby).await;
    let mut delivered = BTreeSet::new();
    while delivered != names {
        assert!(delivered.insert(jobs.succeed().await));
    }
    let is_empty = async || standby.names().await.is_empty().then_some(());
    eventually("the finished jobs are deleted", is_empty).await;
    assert!(!standby.log().contains("level=error"));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn jobs_survive_a_crash_of_a_server_that_commits_asynchronously() {
    // The server keeps such commits in its own memory for this long.
    let settings = ["synchronous_commit = off", "wal_writer_delay = 10s"];
    let mut database = Installation::on(start_server(&settings));
    let scheduler = database.start().await;
    store_jobs(&scheduler).await;

    database.postgres.kill();
    database.postgres.restart().unwrap();
    assert_kept_jobs_and_fires(&scheduler).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn follows_the_promotion_of_a_standby() {
    let mut database = Installation::new();
    let standby = database.postgres.start_standby(Options::default()).unwrap();
    let hosts = [standby.host(), database.postgres.host()];
    database.set_url(&postgres::url(&hosts.join(",")));
    let scheduler = database.start().await;
    store_jobs(&scheduler).await;

    database.postgres.kill();
    standby.promote().unwrap();
    assert_kept_jobs_and_fires(&scheduler).await;
}
