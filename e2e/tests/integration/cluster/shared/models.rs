//! Tests that no call fails and no work is lost while an app changes its deployment model, or while
//! the replicas of its instance change.

use std::{collections::BTreeSet, thread, time::Duration};

use rstest::rstest;
use serde_json::{Value, json};
use trilby_e2e::{Apps, modes::TestApp, steps::post};

use super::{
    SHARED, broker, broker_with_timeout, instance, instances, ledger, restart, wait_until,
    workflows::{self, APP},
};
use crate::cluster::{
    load::{self, DAPR},
    stage::{wait_for_terminations, with_apps},
};

pub(super) const TIMEOUT: Duration = Duration::from_mins(2);
/// A second subscription of the app, with a dead letter topic.
const DEAD_LETTERS: &str = "\
apiVersion: dapr.io/v2alpha1
kind: Subscription
metadata: {name: flow}
spec: {pubsubname: broker, topic: mail, routes: {default: /events}, deadLetterTopic: dead}
scopes: [flow]";
const ACTORS: usize = 5;
/// Number of workflows and of jobs that wait during each change.
const WAITING: u32 = 5;
/// Time for which an app has no pod. It is longer than the time for which the proxy holds a call.
const OUTAGE: Duration = Duration::from_secs(100);

/// The two cases cover all six directions. A sidecar needs its shutdown delay, without which any
/// rollout fails calls.
#[rstest]
#[case::deployment_first(1, ["shared-deployment", "shared-daemonset", "sidecar"])]
#[case::daemon_set_first(3, ["shared-daemonset", "shared-deployment", "sidecar"])]
#[ignore = "needs the local cluster"]
fn no_call_fails_and_no_work_is_lost(#[case] replicas: u8, #[case] modes: [&str; 3]) {
    with_apps(|_, apps| {
        let app = start(apps, Some("sidecar"), replicas);
        for (round, mode) in (1..).zip(modes) {
            let mode = Some(mode);
            let change = || TestApp { mode, ..app }.change_mode(apps).unwrap();
            assert_harmless(apps, round, change);
        }
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn instance_is_updated_scaled_and_evicted_without_harm() {
    with_apps(|_, apps| {
        start(apps, SHARED, 2);
        let workload = &format!("deployment/{APP}-shared");
        let scale = |replicas: usize| {
            let flag = format!("--replicas={replicas}");
            apps.kube.run(&["scale", "shared", APP, &flag]).unwrap();
            let is_scaled = || instances(apps, APP).len() == replicas;
            wait_until(apps, "the instance is scaled", is_scaled);
        };
        assert_harmless(apps, 1, || restart(apps, workload));
        assert_harmless(apps, 2, || scale(3));
        assert_harmless(apps, 3, || {
            evict_replica(apps);
            scale(1);
            wait_for_terminations(apps.kube);
        });
        assert_harmless(apps, 4, || evict_replica(apps));
    });
}

/// The first case is the control.
#[rstest]
#[case::sidecars(Some("sidecar"), "deployment/flow")]
#[case::instance(SHARED, "deployment/flow-shared")]
#[ignore = "needs the local cluster"]
fn no_actor_call_fails_with_three_daprd_processes(
    #[case] mode: Option<&str>,
    #[case] workload: &str,
) {
    with_apps(|_, apps| {
        if mode == SHARED {
            instance(apps, APP, &json!({"replicas": 3}));
        }
        start(apps, mode, 3);
        let urls: Vec<_> = (0..20).map(save_url).collect();
        let outcome = load::call(apps, "front", &urls, 50, 20);
        assert_eq!(outcome["failed"], 0, "{outcome}");
        println!("without a restart: {} calls", outcome["calls"]);
        let outcome = load::while_calling(apps, &urls, 50, || restart(apps, workload));
        println!("during a restart: {outcome}");
    });
}

/// The first case is the control. A single failed delivery would lose each kind of work: daprd
/// moves the message to the dead letter topic, and the job and the reminder have no retries.
#[rstest]
#[case::sidecars(Some("sidecar"))]
#[case::instance(SHARED)]
#[ignore = "needs the local cluster"]
fn work_waits_for_an_app_without_pods(#[case] mode: Option<&str>) {
    with_apps(|_, apps| {
        // This is the default timeout.
        broker_with_timeout(apps, "60s");
        apps.kube.apply(DEAD_LETTERS).unwrap();
        let app = TestApp {
            actors: true,
            ..TestApp::new(APP, mode)
        };
        app.up(apps).unwrap();
        load::wait_for_response(apps, "front", "api/actors/flow/0/method/save", TIMEOUT);
        let job = json!({"dueTime": "25s", "failure_policy": {"drop": {}}});
        post(apps, APP, "/v1.0-alpha1/jobs/nightly", &job).unwrap();
        let reminder = json!({"dueTime": "25s", "failurePolicy": {"drop": {}}});
        post(apps, APP, "/v1.0/actors/flow/0/reminders/wake", &reminder).unwrap();
        app.scale(apps, 0).unwrap();
        wait_until(apps, "the app has no pod", || {
            apps.kube.pods("app=flow").unwrap().is_empty()
        });
        let messages = publish(apps, "mail", 1, 0)
            .map(|number| (number, 1))
            .collect();
        thread::sleep(OUTAGE);

        app.scale(apps, 1).unwrap();
        wait_until(apps, "the job and the reminder have run", || {
            let received = apps.kube.call("ledger", "received", None).unwrap();
            received.contains(r#""job":"nightly""#) && received.contains(r#""reminder":"wake""#)
        });
        wait_until(apps, "each message has arrived once", || {
            ledger(apps) == messages
        });
    });
}

pub(super) fn start<'a>(apps: &Apps<'_>, mode: Option<&'a str>, replicas: u8) -> TestApp<'a> {
    broker(apps);
    let app = TestApp {
        replicas,
        actors: true,
        workflows: true,
        delays_sidecar: true,
        grace_period: 30,
        ..TestApp::new(APP, mode)
    };
    app.up(apps).unwrap();
    load::wait_for_response(apps, "front", "api/actors/flow/0/method/save", TIMEOUT);
    app
}

/// Evicts one replica of the instance, as `kubectl drain` does, and waits until it is gone.
fn evict_replica(apps: &Apps<'_>) {
    let name = instances(apps, APP)[0]["metadata"]["name"].take();
    let pods = format!("/api/v1/namespaces/{}/pods", apps.kube.namespace());
    let path = format!("{pods}/{}/eviction", name.as_str().unwrap());
    let eviction =
        json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}});
    let is_evicted = || {
        apps.kube
            .request(&path, Some(&eviction.to_string()))
            .is_ok()
    };
    wait_until(apps, "the disruption budget allows it", is_evicted);
    wait_for_terminations(apps.kube);
}

fn save_url(actor: usize) -> String {
    format!("{DAPR}/actors/{APP}/{actor}/method/save")
}

/// Makes a change while calls and messages flow, and while workflows and jobs wait.
pub(super) fn assert_harmless(apps: &Apps<'_>, round: u32, change: impl FnOnce() + Send) {
    let waiting = round * WAITING..(round + 1) * WAITING;
    workflows::start_with_timer(apps, waiting.clone(), 10);
    waiting.clone().for_each(|number| schedule(apps, number));
    change_under_traffic(apps, round, change);
    workflows::wait_until_completed(apps, waiting.clone());
    wait_until(apps, "all jobs have run", || {
        let received = apps.kube.call("ledger", "received", None).unwrap();
        let has_run = |number| received.contains(&format!(r#""job":"job-{number}""#));
        waiting.clone().all(has_run)
    });
}

/// Schedules a job. The jobs of one change are due at different stages of it.
fn schedule(apps: &Apps<'_>, number: u32) {
    let job = json!({"dueTime": format!("{}s", 8 + number % WAITING * 7)});
    post(apps, APP, &format!("/v1.0-alpha1/jobs/job-{number}"), &job).unwrap();
}

fn change_under_traffic(apps: &Apps<'_>, round: u32, change: impl FnOnce() + Send) {
    let calls = |actor| [format!("{DAPR}/invoke/{APP}/method/hello"), save_url(actor)];
    let urls: Vec<_> = (0..ACTORS).flat_map(calls).collect();
    let mut published = BTreeSet::new();
    let outcome = load::while_calling(apps, &urls, 30, || {
        thread::scope(|scope| {
            let change = scope.spawn(change);
            while !change.is_finished() {
                published.extend(publish(apps, APP, round, published.len()));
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
    println!("change {round}: {outcome}, {} messages", published.len());
}

/// Publishes ten messages, and returns their numbers.
fn publish(
    apps: &Apps<'_>,
    topic: &str,
    round: u32,
    sent: usize,
) -> impl Iterator<Item = u64> + use<> {
    let prefix = u64::from(round) * 100_000 + sent as u64;
    let url = format!("{DAPR}/publish/broker/{topic}");
    let load = json!({"urls": [url], "body": format!("{prefix}#"), "rate": 5, "seconds": 2});
    let outcome: Value = load::run(apps, "front", &load);
    assert_eq!(outcome["failed"], 0, "{outcome}");
    prefix * 10..prefix * 10 + 10
}
