//! Tests that an app changes its deployment model without failing a call or losing work.

use std::{collections::BTreeSet, thread, time::Duration};

use rstest::rstest;
use serde_json::{Value, json};
use trilby_e2e::{Apps, modes::TestApp, steps::post};

use super::{
    broker, ledger, wait_until,
    workflows::{self, APP},
};
use crate::cluster::{
    load::{self, DAPR},
    stage::with_apps,
};

const TIMEOUT: Duration = Duration::from_mins(2);
const ACTORS: usize = 5;
/// Number of workflows and of jobs that wait during each change.
const WAITING: u32 = 5;

/// The two cases cover all six directions. A sidecar needs its shutdown delay, without which any
/// rollout fails calls.
#[rstest]
#[case::deployment_first(1, ["shared-deployment", "shared-daemonset", "sidecar"])]
#[case::daemon_set_first(3, ["shared-daemonset", "shared-deployment", "sidecar"])]
fn no_call_fails_and_no_work_is_lost(#[case] replicas: u8, #[case] modes: [&str; 3]) {
    with_apps(|_, apps| {
        broker(apps);
        let app = |mode| TestApp {
            replicas,
            actors: true,
            workflows: true,
            delays_sidecar: true,
            grace_period: 30,
            ..TestApp::new(APP, Some(mode))
        };
        app("sidecar").up(apps).unwrap();
        load::wait_for_response(apps, "front", "api/actors/flow/0/method/save", TIMEOUT);
        for (round, mode) in (1..).zip(modes) {
            let waiting = round * WAITING..(round + 1) * WAITING;
            workflows::start_with_timer(apps, waiting.clone(), 10);
            waiting.clone().for_each(|number| schedule(apps, number));
            change_under_traffic(apps, &app(mode), round);
            workflows::wait_until_completed(apps, waiting.clone());
            wait_until(apps, "all jobs have run", || {
                let received = apps.kube.call("ledger", "received", None).unwrap();
                let has_run = |number| received.contains(&format!(r#""job":"job-{number}""#));
                waiting.clone().all(has_run)
            });
        }
    });
}

/// Schedules a job. The jobs of one change are due at different stages of it.
fn schedule(apps: &Apps<'_>, number: u32) {
    let job = json!({"dueTime": format!("{}s", 8 + number % WAITING * 7)});
    post(apps, APP, &format!("/v1.0-alpha1/jobs/job-{number}"), &job).unwrap();
}

fn change_under_traffic(apps: &Apps<'_>, app: &TestApp<'_>, round: u32) {
    let calls = |actor| {
        [
            format!("{DAPR}/invoke/{APP}/method/hello"),
            format!("{DAPR}/actors/{APP}/{actor}/method/save"),
        ]
    };
    let urls: Vec<_> = (0..ACTORS).flat_map(calls).collect();
    let mut published = BTreeSet::new();
    let outcome = load::while_calling(apps, &urls, 30, || {
        thread::scope(|scope| {
            let change = scope.spawn(|| app.change_mode(apps).unwrap());
            while !change.is_finished() {
                published.extend(publish(apps, round, published.len()));
            }
        });
    });
    let saves = outcome.responses.iter();
    let saves: Vec<_> = saves.filter(|(url, _)| url.ends_with("/save")).collect();
    let distinct: BTreeSet<_> = saves.iter().collect();
    assert_eq!(distinct.len(), saves.len(), "an actor has lost a write");
    wait_until(apps, "all messages have arrived", || {
        published.is_subset(&ledger(apps).into_keys().collect())
    });
    println!("to {:?}: {outcome}, {} messages", app.mode, published.len());
}

/// Publishes ten messages, and returns their numbers.
fn publish(apps: &Apps<'_>, round: u32, sent: usize) -> impl Iterator<Item = u64> + use<> {
    let prefix = u64::from(round) * 100_000 + sent as u64;
    let url = format!("{DAPR}/publish/broker/{APP}");
    let load = json!({"urls": [url], "body": format!("{prefix}#"), "rate": 5, "seconds": 2});
    let outcome: Value = load::run(apps, "front", &load);
    assert_eq!(outcome["failed"], 0, "{outcome}");
    prefix * 10..prefix * 10 + 10
}
