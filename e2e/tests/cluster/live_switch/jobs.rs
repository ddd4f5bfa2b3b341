//! Jobs, reminders and workflows go on, from Dapr's scheduler to ours and back on the same disks.

use std::{
    collections::HashSet,
    time::{Duration, Instant},
};

use serde_json::{Value, json};
use trilby_cluster::until;
use trilby_e2e::{
    Apps, load,
    steps::{pod, post, told},
};

use super::releases::{Maker, Releases};
use crate::stage::alone;

const JOB: &str = "/v1.0-alpha1/jobs/steady";
const REMINDER: &str = "/v1.0/actors/counter/reminded/reminders/steady";
/// A switch takes less.
const TIMER_SECONDS: u32 = 90;
/// The number of jobs that are scheduled within one second, so that many share a transaction.
const BURST: usize = 1000;

#[test]
fn jobs_and_workflows_go_on_to_ours_and_back() {
    alone(|install, apps| {
        let releases = Releases::prepare(install, false);
        releases.begin_with_the_original(apps);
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
        let begun = Instant::now();
        for (number, maker) in [Maker::Ours, Maker::Original, Maker::Ours]
            .iter()
            .enumerate()
        {
            let workflow = format!("switched-{number}");
            start(apps, &workflow);
            let is_rollback = matches!(maker, Maker::Original);
            if is_rollback {
                schedule_burst(apps);
            }
            releases.switch(*maker);
            every_second(apps, "front", &json!({"job": "steady"}), begun);
            let reminder = json!({"actor": "reminded", "reminder": "steady"});
            every_second(apps, "back", &reminder, begun);
            ends(apps, &workflow);
            if is_rollback {
                wait_for_burst(apps);
            }
        }
        apps.down().unwrap();
        install.down().unwrap();
    });
}

/// The jobs are due after the switch. Dapr's scheduler would fire only one job per transaction.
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
    told(apps, "travel", &timer.to_string()).unwrap();
}

/// Each activity was asked for once: the workflow went on where it was.
fn ends(apps: &Apps<'_>, workflow: &str) {
    let end = activity(workflow, "end");
    until("the workflow ends", Duration::from_mins(3), || {
        Ok((times(apps, "travel", &end) > 0).then_some(()))
    })
    .unwrap();
    for which in ["begin", "end"] {
        assert_eq!(
            times(apps, "travel", &activity(workflow, which)),
            1,
            "{which}"
        );
    }
}

fn activity(workflow: &str, which: &str) -> Value {
    json!({"activity": which, "workflow": workflow})
}

/// What was due while no scheduler ran comes later, so the number says whether anything was lost.
fn every_second(apps: &Apps<'_>, app: &str, event: &Value, begun: Instant) {
    let what = format!("{app} is told {event} for each second");
    until(&what, Duration::from_mins(1), || {
        let due = begun.elapsed().as_secs();
        Ok((times(apps, app, event) >= due).then_some(()))
    })
    .unwrap();
}

fn times(apps: &Apps<'_>, app: &str, event: &Value) -> u64 {
    let received = received(apps, app);
    received.iter().map(|one| u64::from(one == event)).sum()
}

fn received(apps: &Apps<'_>, app: &str) -> Vec<Value> {
    let pod = pod(apps.kube, app).unwrap();
    let received = apps.kube.call(&pod, "received", None).unwrap();
    serde_json::from_str(&received).unwrap()
}
