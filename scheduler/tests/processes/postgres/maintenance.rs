//! Tests of what an administrator does in the database while the scheduler runs.

use std::time::Duration;

use rstest::rstest;
use rustix::process::{Pid, Signal, kill_process};
use tokio::{join, time::sleep};
use tonic::Code;
use trilby_proto::scheduler::v1::{DeleteJobRequest, GetJobRequest};
use trilby_test_postgres::ROLE;

use super::installation::Installation;
use crate::{
    deployment::eventually,
    sidecar::{Jobs, job, later, metadata},
};

/// A reason why the progress of a job cannot be stored.
#[derive(Clone, Copy, Debug)]
enum Obstacle {
    Lock,
    /// A trigger runs this statement.
    Trigger(&'static str),
}

#[rstest]
#[case::locked_row(Obstacle::Lock, 5)]
#[case::full_disk(Obstacle::Trigger("RAISE disk_full"), 5)]
#[case::slow_statement(Obstacle::Trigger("PERFORM pg_sleep(60)"), 1)]
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_job_that_cannot_be_written_holds_up_no_other(
    #[case] obstacle: Obstacle,
    #[case] stuck_jobs: usize,
) {
    let database = Installation::new();
    let scheduler = database.start().await;
    for number in 0..stuck_jobs {
        let mut stuck = job(&format!("stuck-{number}"));
        stuck.job.as_mut().unwrap().schedule = Some("@every 1s".into());
        scheduler.schedule(stuck).await.unwrap();
    }
    let statements = match obstacle {
        Obstacle::Lock => "DELETE FROM trilby.jobs".to_owned(),
        Obstacle::Trigger(statement) => format!(
            "CREATE FUNCTION obstruct() RETURNS trigger LANGUAGE plpgsql AS
               'BEGIN {statement}; RETURN NEW; END';
             CREATE TRIGGER obstruct BEFORE UPDATE ON trilby.jobs FOR EACH ROW
               EXECUTE FUNCTION obstruct();
             COMMIT"
        ),
    };
    let transaction = database.begin(&statements);

    let mut jobs = Jobs::open(&scheduler).await;
    // Each write gets its own transaction, so five could occupy all of the writer's slots.
    for _ in 0..stuck_jobs {
        assert!(jobs.succeed().await.starts_with("stuck"));
        sleep(Duration::from_millis(100)).await;
    }
    for number in 0..20 {
        let name = number.to_string();
        scheduler.schedule(job(&name)).await.unwrap();
        assert_eq!(jobs.succeed().await, name);
        sleep(Duration::from_millis(100)).await;
    }
    let is_finished = async || (scheduler.names().await.len() == stuck_jobs).then_some(());
    eventually("the other jobs are deleted", is_finished).await;

    drop(transaction);
    database.sql("DROP FUNCTION IF EXISTS obstruct CASCADE");
    assert!(jobs.succeed().await.starts_with("stuck"));
    assert_eq!(database.epoch(), 1);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn only_the_call_for_a_locked_job_fails_and_names_the_lock() {
    let database = Installation::new();
    let scheduler = database.start().await;
    scheduler.schedule(later("locked")).await.unwrap();
    let _transaction = database.begin("DELETE FROM trilby.jobs");

    let delete = DeleteJobRequest {
        name: "locked".into(),
        metadata: Some(metadata("app")),
    };
    let mut client = scheduler.client().await;
    let (deleted, created) = join!(
        client.delete_job(delete),
        scheduler.schedule(later("other"))
    );
    created.unwrap();
    let status = deleted.unwrap_err();
    assert_eq!(status.code(), Code::Unavailable, "{status}");
    assert!(status.message().contains("holds a lock"), "{status}");
    let line = scheduler.wait_for_log("rejected a statement").await;
    assert!(line.contains("pg_stat_activity"), "{line}");
    assert_eq!(database.epoch(), 1);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_locked_table_delays_calls_and_jobs_but_keeps_the_term() {
    let database = Installation::new();
    let scheduler = database.start().await;
    scheduler.schedule(job("old")).await.unwrap();
    let transaction = database.begin("LOCK TABLE trilby.jobs");
    let mut jobs = Jobs::open(&scheduler).await;
    sleep(Duration::from_secs(5)).await;

    let (created, ()) = join!(scheduler.schedule(later("new")), async {
        sleep(Duration::from_millis(500)).await;
        drop(transaction);
    });
    created.unwrap();
    assert_eq!(jobs.succeed().await, "old");
    assert_eq!(database.epoch(), 1);
}

/// A policy stands in for the millions of dead rows that a long transaction keeps. `cargo xtask chaos
/// --postgres` uses real ones.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn slow_reads_of_one_app_hold_up_no_other() {
    let database = Installation::new();
    let scheduler = database.start().await;
    let mut slow = job("slow");
    slow.metadata = Some(metadata("busy"));
    scheduler.schedule(slow).await.unwrap();
    database.sql(
        "ALTER TABLE trilby.jobs ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
         CREATE POLICY slow ON trilby.jobs USING (pg_sleep(CASE
           WHEN name NOT LIKE '%||busy||%' THEN 0
           WHEN current_query() LIKE '%trilby.queues(%' THEN 9
           WHEN current_query() LIKE '%trilby.page(%' THEN 1
           ELSE 0 END) IS NOT NULL)",
    );

    let mut busy = Jobs::take(&mut scheduler.client().await, "busy")
        .await
        .unwrap();
    let mut jobs = Jobs::open(&scheduler).await;
    for number in 0..5 {
        let name = number.to_string();
        scheduler.schedule(job(&name)).await.unwrap();
        assert_eq!(jobs.succeed().await, name);
    }
    assert_eq!(busy.succeed().await, "slow");
    assert_eq!(database.epoch(), 1);
}

/// The transaction is that of a leader whose node was lost in the middle of a write.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_lock_of_a_dead_leader_does_not_prevent_a_takeover() {
    let database = Installation::new();
    let mut leader = database.start().await;
    let standby = database.start().await;
    leader.replica.kill();
    let _transaction = database
        .begin("SET application_name = 'trilby-scheduler'; SELECT FROM trilby.lease FOR SHARE");
    standby.schedule_eventually(job("new")).await;
}

/// A frozen server process looks like a connection that a NAT gateway has dropped.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_read_survives_a_dead_idle_connection() {
    let database = Installation::new();
    let scheduler = database.start().await;
    scheduler.schedule(later("stored")).await.unwrap();
    let get = async || {
        let request = GetJobRequest {
            name: "stored".into(),
            metadata: Some(metadata("app")),
        };
        scheduler.client().await.get_job(request).await
    };
    get().await.unwrap();

    // The oldest connection is the session's.
    let pooled = database.sql(&format!(
        "SELECT pid FROM pg_stat_activity WHERE usename = '{ROLE}' ORDER BY backend_start OFFSET 1"
    ));
    for pid in pooled.lines() {
        kill_process(Pid::from_raw(pid.parse().unwrap()).unwrap(), Signal::STOP).unwrap();
    }
    get().await.unwrap();
}
