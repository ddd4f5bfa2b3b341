//! Tests that jobs, reminders and workflows survive a switch from Dapr's scheduler to Trilby's and
//! back. Both schedulers use the same volumes.

use std::{
    collections::HashSet,
    time::{Duration, Instant},
};

use serde_json::{Value, json};
use trilby_e2e::{
    Apps, load, pod,
    steps::{post, wait_for_event},
};
use trilby_test_process::until;

use super::releases::{Implementation, Releases};
use crate::cluster::stage::with_exclusive_cluster;

const JOB: &str = "/v1.0-alpha1/jobs/steady";
const REMINDER: &str = "/v1.0/actors/counter/reminded/reminders/steady";
/// Duration of the workflow's timer. The timer runs longer than a switch between Dapr's and
/// Trilby's control planes takes.
const TIMER_SECONDS: u32 = 90;
/// The number of jobs that the test schedules within one second. At this rate, many jobs are stored
/// in the same etcd transaction.
const BURST: usize = 1000;

#[test]
#[ignore = "needs the local cluster"]
fn jobs_and_workflows_survive_switch_to_trilby_and_back() {
    with_exclusive_cluster(|install, apps| {
        let releases = Releases::prepare(install, false);
        releases.reinstall_with_dapr(apps);
        apps.travel().unwrap();
        let schedule = json!({"schedule": "@every 1s", "data": {"a": "b"}});
        post(apps, "front", JOB, &schedule).unwrap();
        post(
            apps,
            "back",
            REMINDER,
            &json!({"dueTime": "1s", "period": "1s"}),
        )
        .unwrap();
        let started = Instant::now();
        for (number, implementation) in [
            Implementation::Trilby,
            Implementation::Dapr,
            Implementation::Trilby,
        ]
        .iter()
        .enumerate()
        {
            let workflow = format!("switched-{number}");
            start(apps, &workflow);
            let is_rollback = matches!(implementation, Implementation::Dapr);
            if is_rollback {
                schedule_burst(apps);
            }
            releases.switch(*implementation);
            wait_for_all_ticks(apps, "front", &json!({"job": "steady"}), started);
            let reminder = json!({"actor": "reminded", "reminder": "steady"});
            wait_for_all_ticks(apps, "back", &reminder, started);
            assert_workflow_completes(apps, &workflow);
            if is_rollback {
                wait_for_burst(apps);
            }
        }
        apps.down().unwrap();
        install.down().unwrap();
    });
}

/// Schedules many jobs at once. The jobs become due after the switch back to Dapr. They test a
/// limitation of Dapr's scheduler: if one etcd transaction stored several jobs, only one of those
/// jobs fires.
fn schedule_burst(apps: &Apps<'_>) {
    let urls = (0..BURST).map(|number| format!("/v1.0-alpha1/jobs/burst-{number}"));
    let job = json!({"dueTime": format!("{TIMER_SECONDS}s"), "data": "burst"});
    let urls: Vec<_> = urls.collect();
    let calls = json!({"urls": urls, "body": job.to_string(), "rate": BURST, "seconds": 1});
    let outcome = load::run(apps, "front", &calls).unwrap();
    assert_eq!(outcome["failed"], 0, "{outcome}");
}

fn wait_for_burst(apps: &Apps<'_>) {
    until("all jobs of the burst fire", Duration::from_mins(1), || {
        let events = received(apps, "front");
        let jobs = events.iter().filter_map(|event| event["job"].as_str());
        let jobs: HashSet<_> = jobs.filter(|job| job.starts_with("burst-")).collect();
        Ok((jobs.len() == BURST).then_some(()))
    })
    .unwrap();
}

fn start(apps: &Apps<'_>, workflow: &str) {
    let path = format!("/v1.0/workflows/dapr/trip/start?instanceID={workflow}");
    post(apps, "travel", &path, &json!(TIMER_SECONDS)).unwrap();
    let timer = json!({"timer": "set", "workflow": workflow});
    wait_for_event(apps, "travel", &timer.to_string()).unwrap();
}

/// Waits until the workflow completes, and asserts that each activity ran once. This shows that the
/// workflow resumed instead of restarting.
fn assert_workflow_completes(apps: &Apps<'_>, workflow: &str) {
    let end = activity(workflow, "end");
    until("the workflow completes", Duration::from_mins(3), || {
        Ok((count_events(apps, "travel", &end) > 0).then_some(()))
    })
    .unwrap();
    for which in ["begin", "end"] {
        assert_eq!(
            count_events(apps, "travel", &activity(workflow, which)),
            1,
            "{which}"
        );
    }
}

fn activity(workflow: &str, which: &str) -> Value {
    json!({"activity": which, "workflow": workflow})
}

/// Waits until the app has received one job event for each second since `started`. Downtime does
/// not reduce the expected count, because a restarted scheduler delivers overdue jobs. A lower
/// count therefore means that deliveries were lost.
fn wait_for_all_ticks(apps: &Apps<'_>, app: &str, event: &Value, started: Instant) {
    let description = format!("{app} receives {event} once per elapsed second");
    until(&description, Duration::from_mins(1), || {
        let due = started.elapsed().as_secs();
        Ok((count_events(apps, app, event) >= due).then_some(()))
    })
    .unwrap();
}

fn count_events(apps: &Apps<'_>, app: &str, event: &Value) -> u64 {
    let received = received(apps, app);
    received
        .iter()
        .map(|candidate| u64::from(candidate == event))
        .sum()
}

fn received(apps: &Apps<'_>, app: &str) -> Vec<Value> {
    let pod = pod(apps.kube, app).unwrap();
    let received = apps.kube.call(&pod, "received", None).unwrap();
    serde_json::from_str(&received).unwrap()
}
