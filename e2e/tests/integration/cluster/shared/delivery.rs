//! Tests how a shared instance delivers events and invocations to the app's pods.

use std::{collections::BTreeMap, fs, path::Path, thread, time::Duration};

use rstest::rstest;
use serde_json::{Value, json};
use tempfile::NamedTempFile;
use trilby_e2e::{
    Apps,
    modes::{TestApp, rolled_out},
    pod,
};
use trilby_test_process::{Process, until};

use super::{SHARED, broker, broker_with_timeout, instances, ledger, live};
use crate::cluster::{
    load::{self, DAPR},
    stage::{wait_for_terminations, with_front},
};

/// Events per second. The rate is low because the cluster and other tests may share two cores.
const RATE: u64 = 100;
/// The duration of one batch of events, in seconds.
const BATCH_SECONDS: u64 = 10;
/// Time that the app takes to handle an event, in milliseconds. This delay keeps 30 events in
/// flight, so every pod is busy with events when it is terminated. A higher event rate would have
/// the same effect, but would use more CPU.
const EVENT_DELAY_MS: u64 = 300;
const TIMEOUT: Duration = Duration::from_mins(2);

/// Checks that no event is lost during rolling restarts of the app and its shared instance, if it has
/// one. Duplicates are allowed, because the broker redelivers unacknowledged events.
///
/// `pubsub.redis` discards an event whose delivery fails, unless daprd has stopped the subscription
/// or the event has timed out. A sidecar therefore loses events if it needs more than its lead of one
/// second to stop, so a failure lists the delivery errors of the replaced pods.
#[rstest]
#[case::instance(SHARED, &["deployment/orders-in", "deployment/orders-in-shared"])]
#[case::sidecars(Some("sidecar"), &["deployment/orders-in"; 2])]
#[ignore = "needs the local cluster"]
fn no_event_is_lost_during_rolling_restarts(
    #[case] mode: Option<&str>,
    #[case] workloads: &[&str],
) {
    with_front(|_, apps| {
        broker(apps);
        let app = TestApp {
            replicas: 2,
            event_delay_ms: EVENT_DELAY_MS,
            ..TestApp::new("orders-in", mode)
        };
        app.up(apps).unwrap();
        let log = NamedTempFile::new().unwrap();
        let batches = thread::scope(|scope| {
            let rollouts = scope.spawn(|| restart(apps, workloads, log.path()));
            let mut batches = 0;
            while !rollouts.is_finished() {
                let outcome = publish(apps, batches);
                assert_eq!(outcome["failed"], 0, "{outcome}");
                batches += 1;
            }
            batches
        });
        let expected = usize::try_from(batches * RATE * BATCH_SECONDS).unwrap();
        let all = || {
            let counts = ledger(apps);
            Ok((counts.len() == expected).then_some(counts))
        };
        let counts = until("all events have arrived", TIMEOUT, all).unwrap_or_else(|error| {
            let arrived = ledger(apps).len();
            let discards = discards(log.path());
            panic!("{error:#}: {arrived} of {expected}\n{discards}")
        });
        let twice = counts.values().filter(|count| **count > 1).count();
        println!("{expected} events at {RATE} per second: none lost, {twice} redelivered");
    });
}

/// Replaces the pods of each workload in turn, and appends their logs to `log`. Waits until the old
/// pods are gone.
fn restart(apps: &Apps<'_>, workloads: &[&str], log: &Path) {
    let mut followers = Vec::new();
    for workload in workloads {
        let mut logs = apps.kube.kubectl(&["logs", workload, "--follow"]);
        logs.args(["--all-pods", "--all-containers", "--ignore-errors"]);
        logs.arg("--max-log-requests=20");
        followers.push(Process::start(&mut logs, log).unwrap());
        thread::sleep(Duration::from_secs(5));
        apps.kube.run(&["rollout", "restart", workload]).unwrap();
        rolled_out(apps, workload).unwrap();
    }
    wait_for_terminations(apps.kube);
}

/// Returns the lines of `log` in which daprd reports a failed delivery that Redis does not repeat.
fn discards(log: &Path) -> String {
    let log = fs::read_to_string(log).unwrap();
    let is_discard = |line: &&str| {
        line.contains("Error processing Redis message")
            && !line.contains("context canceled")
            && !line.contains("context deadline exceeded")
    };
    let lines: Vec<_> = log.lines().filter(is_discard).collect();
    lines.join("\n")
}

/// Publishes one batch of numbered events. Each number starts with a fixed-length prefix for the
/// batch, so that numbers are unique across batches.
fn publish(apps: &Apps<'_>, batch: u64) -> Value {
    let load = json!({
        "urls": [format!("{DAPR}/publish/broker/orders-in")], "body": format!("1{batch:03}#"),
        "rate": RATE, "seconds": BATCH_SECONDS,
    });
    load::run(apps, "front", &load)
}

#[test]
#[ignore = "needs the local cluster"]
fn grpc_calls_are_balanced_before_and_after_scale_up() {
    with_front(|_, apps| {
        for replicas in [10, 13] {
            let app = TestApp {
                replicas,
                grpc: true,
                ..TestApp::new("many", SHARED)
            };
            app.up(apps).unwrap();
            let counts = count_calls_per_pod(apps, "many");
            let min = counts.values().min();
            let max = counts.values().max();
            println!("{replicas} pods: {min:?} to {max:?} of 2000 calls");
            assert_eq!(counts.len(), usize::from(replicas), "{counts:?}");
            let fair = 2000 / usize::from(replicas);
            let even = |count: &usize| count.abs_diff(fair) * 5 <= fair;
            assert!(counts.values().all(even), "{counts:?}");
        }
    });
}

/// Invokes the app 2,000 times, and returns the number of calls that each pod handled.
fn count_calls_per_pod(apps: &Apps<'_>, app: &str) -> BTreeMap<String, usize> {
    let ready = || {
        Ok(apps
            .kube
            .call(
                &pod(apps.kube, "front")?,
                &format!("call/{app}/hello"),
                None,
            )
            .ok())
    };
    until("a sidecar finds the shared daprd", TIMEOUT, ready).unwrap();
    let url = format!("{DAPR}/invoke/{app}/method/hello");
    // Above 100 calls in flight, daprd opens another connection to a gRPC app. It fails these calls
    // if the handshake takes a second (`pkg/api/grpc/manager`), as it can on a busy host.
    let load = json!({
        "urls": [url], "rate": 200, "seconds": 10, "max_in_flight": 80, "keep": true,
    });
    let outcome = load::run(apps, "front", &load);
    assert_eq!(outcome["failed"], 0, "{outcome}");
    let mut counts = BTreeMap::new();
    for response in outcome["answers"].as_array().into_iter().flatten() {
        let pod = response[1].as_str().unwrap_or_default().to_owned();
        *counts.entry(pod).or_default() += 1;
    }
    counts
}

#[test]
#[ignore = "needs the local cluster"]
fn event_for_app_scaled_to_zero_is_held_and_delivered_once() {
    with_front(|_, apps| {
        // Use the default redelivery timeout. An event whose timeout expires just as the app starts
        // is delivered twice.
        broker_with_timeout(apps, "60s");
        let app = TestApp::new("sleeper", SHARED);
        app.up(apps).unwrap();
        app.scale(apps, 0).unwrap();
        let none = || Ok(live(apps, "app=sleeper").is_empty().then_some(()));
        until("the app is scaled to zero", TIMEOUT, none).unwrap();
        let front = pod(apps.kube, "front").unwrap();
        let metadata = json!({"urls": [format!("{DAPR}/publish/broker/sleeper")], "body": "5", "rate": 1, "seconds": 1});
        apps.kube
            .call(&front, "load", Some(&metadata.to_string()))
            .unwrap();
        let held = || Ok((pending(apps, "sleeper") > 0).then_some(()));
        until("the instance reports a pending call", TIMEOUT, held).unwrap();
        assert_eq!(
            instances(apps, "sleeper").len(),
            1,
            "the instance should stay ready"
        );
        assert!(ledger(apps).is_empty());
        app.scale(apps, 1).unwrap();
        rolled_out(apps, "deployment/sleeper").unwrap();
        let arrived = || {
            let counts = ledger(apps);
            Ok((!counts.is_empty()).then_some(counts))
        };
        let counts = until("the event arrives", TIMEOUT, arrived).unwrap();
        assert_eq!(counts, BTreeMap::from([(5, 1)]));
        thread::sleep(Duration::from_secs(8));
        assert_eq!(ledger(apps), counts, "the event should not be redelivered");
    });
}

/// Returns the number of calls that are waiting for the app. The number comes from the same
/// endpoint that autoscalers read.
fn pending(apps: &Apps<'_>, name: &str) -> u64 {
    let pods = instances(apps, name);
    let names = pods
        .iter()
        .filter_map(|pod| pod["metadata"]["name"].as_str());
    let pending_in = |pod: &str| {
        let uri = format!(
            "/api/v1/namespaces/{}/pods/{pod}:3511/proxy/scale",
            apps.kube.namespace()
        );
        let body = apps.kube.request(&uri, None).ok()?;
        serde_json::from_str::<Value>(&body).ok()?["pending"].as_u64()
    };
    names.filter_map(pending_in).sum()
}
