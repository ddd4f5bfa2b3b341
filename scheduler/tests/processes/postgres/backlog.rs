//! Tests of jobs that are due but not in the scheduler's memory.

use std::collections::BTreeSet;

use futures::{StreamExt, TryStreamExt, stream};
use tonic::Code;
use trilby_model::job_list::{JobList, JobSearch};

use super::installation::{Installation, Scheduler};
use crate::{
    deployment::eventually,
    replica::get,
    sidecar::{Jobs, job, later},
};

/// More jobs than the horizon and the window of one stream hold together.
const DUE: usize = 7_500;

async fn search(scheduler: &Scheduler, namespace: &str, text: &str) -> JobList {
    let search = JobSearch {
        namespace: namespace.into(),
        text: text.into(),
    };
    let body = get(scheduler.job_list_port, &search.path()).await.body;
    serde_json::from_str(&body).expect(&body)
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_backlog_beyond_the_horizon_is_reported_and_delivered_once() {
    let database = Installation::new();
    let leader = database.start().await;
    let standby = database.start().await;
    let client = leader.client().await;
    let names: BTreeSet<_> = (0..DUE).map(|number| number.to_string()).collect();
    let schedule = async |name: &String| client.clone().schedule_job(job(name)).await.map(drop);
    let calls = stream::iter(&names).map(schedule).buffer_unordered(200);
    calls.try_collect::<()>().await.unwrap();
    leader.schedule(later("tomorrow")).await.unwrap();

    // No sidecar is connected, so none of the jobs is in memory.
    for scheduler in [&leader, &standby] {
        let backlog = async |app| eventually(app, async || scheduler.backlog(app).await).await;
        assert_eq!(backlog("app").await, DUE as u64);
        assert_eq!(backlog("other").await, 0);
    }

    let mut jobs = Jobs::open(&leader).await;
    let mut delivered = BTreeSet::new();
    for _ in 0..DUE {
        delivered.insert(jobs.succeed().await);
    }
    assert_eq!(delivered, names);
    // An app that was busy recently has a backlog of 1.
    let is_drained = async || leader.backlog("app").await.filter(|jobs| *jobs <= 1);
    eventually("the backlog is drained", is_drained).await;
    let remaining = BTreeSet::from(["tomorrow".to_owned()]);
    let is_deleted = async || (leader.names().await == remaining).then_some(());
    eventually("the delivered jobs are deleted", is_deleted).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_job_list_includes_jobs_that_are_not_in_memory() {
    let database = Installation::new();
    let leader = database.start().await;
    let standby = database.start().await;
    leader.schedule(later("a-tomorrow")).await.unwrap();
    leader.schedule(job("b-now")).await.unwrap();

    let listed = async |scheduler, namespace, text| {
        let jobs = search(scheduler, namespace, text).await.jobs.into_iter();
        let jobs = jobs.map(|job| format!("{} of {} is {}", job.name, job.target, job.state));
        jobs.collect::<Vec<_>>()
    };
    let all = [
        "b-now of app is undeliverable",
        "a-tomorrow of app is scheduled",
    ];
    assert_eq!(listed(&leader, "default", "").await, all);
    assert_eq!(listed(&leader, "default", "morrow").await, all[1..]);
    assert_eq!(listed(&leader, "other", "").await, all[..0]);
    // The console joins the lists of all replicas.
    assert_eq!(listed(&standby, "default", "").await, all[..0]);
}

/// Waits until the leader is in a count of the jobs that outlasts the test. A count that ends while a
/// job is being stored can miss that job or include it a second time, until the next count.
async fn stall_the_count(database: &Installation) {
    database.sql(
        "CREATE OR REPLACE FUNCTION trilby.census(now bigint, overdue bigint, max_groups bigint)
        RETURNS TABLE (queue bytea, due bigint, attempts bigint, jobs bigint, bytes bigint)
        LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(600); END'",
    );
    let sleepers = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
    let has_stalled = async || (database.sql(sleepers) == "1").then_some(());
    eventually("a count has stalled", has_stalled).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_burst_of_jobs_cannot_exceed_the_space_quota_between_two_counts() {
    let database = Installation::new();
    let scheduler = database.launch_with(&["--tenant-limits", "--namespace-space-quota=100Ki"]);
    scheduler.schedule_eventually(later("first")).await;
    stall_the_count(&database).await;
    let mut accepted = 0;
    for number in 0..20 {
        let mut large = later(&number.to_string());
        large.job.as_mut().unwrap().data.as_mut().unwrap().value = vec![0; 20 * 1024];
        if let Err(status) = scheduler.schedule(large).await {
            assert_eq!(status.code(), Code::ResourceExhausted, "{status}");
            break;
        }
        accepted += 1;
    }
    assert_eq!(accepted, 4);
}
