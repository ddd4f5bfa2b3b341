//! Edits resources that sidecars are using, and compares the resulting disruption under Dapr and
//! under Trilby.

use std::{
    sync::atomic::{AtomicBool, Ordering},
    thread,
    time::{Duration, Instant},
};

use serde_json::Value;
use trilby_e2e::{
    Apps,
    edits::{EDITED, edit},
    load::Outcome,
};

use super::releases::{Implementation, Releases};
use crate::cluster::{
    load::{self, DAPR},
    rolling_restart::scale,
    stage::{wait_for_terminations, with_exclusive_cluster},
};

/// Calls per second.
const RATE: u32 = 20;
/// How long the test keeps making calls, in seconds.
const SECONDS: u64 = 100;
/// Delay before each edit. The test edits each resource kind once while the calls are running.
const EDIT_INTERVAL: Duration = Duration::from_secs(25);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The disruption that the edits caused.
struct Cost {
    calls: Outcome,
    /// Total time during which at least one pod was not ready.
    unready: Duration,
}

#[test]
#[ignore = "needs the local cluster"]
fn edits_keep_pods_ready_and_fail_no_more_calls_than_dapr() {
    with_exclusive_cluster(|install, apps| {
        let releases = Releases::prepare(install, false);
        releases.reinstall_with_dapr(apps);
        let dapr = measure(apps, "Dapr");
        releases.switch(Implementation::Trilby);
        restart(apps);
        let trilby = measure(apps, "Trilby");
        assert_eq!(trilby.unready, Duration::ZERO);
        assert!(trilby.calls.failed <= dapr.calls.failed);
    });
}

/// Restarts the apps, so that the current control plane injects their sidecars.
fn restart(apps: &Apps<'_>) {
    let args = ["rollout", "restart", "deployment/front", "deployment/back"];
    apps.kube.run(&args).unwrap();
    apps.ready().unwrap();
}

fn measure(apps: &Apps<'_>, implementation: &str) -> Cost {
    let args = ["scale", "deployment/front", "--replicas=2"];
    apps.kube.run(&args).unwrap();
    scale(apps, 2);
    wait_for_terminations(apps.kube);
    load::wait_for_response(apps, "front", "call/back/hello", Duration::from_mins(2));
    let done = AtomicBool::new(false);
    let cost = thread::scope(|scope| {
        let unready = scope.spawn(|| unready(apps, &done));
        let edits = scope.spawn(|| edit_each(apps));
        let started = Instant::now();
        let url = [format!("{DAPR}/invoke/back/method/hello")];
        let mut calls = Outcome::default();
        calls.add(started, &load::call(apps, "front", &url, RATE, SECONDS));
        edits.join().unwrap();
        done.store(true, Ordering::Relaxed);
        Cost {
            calls,
            unready: unready.join().unwrap(),
        }
    });
    println!(
        "{implementation}: {}; a pod was not ready for {:.1?}",
        cost.calls, cost.unready
    );
    cost
}

fn edit_each(apps: &Apps<'_>) {
    for (round, (_, manifest)) in (0..).zip(EDITED) {
        thread::sleep(EDIT_INTERVAL);
        edit(apps, manifest, round, None).unwrap();
    }
}

fn unready(apps: &Apps<'_>, done: &AtomicBool) -> Duration {
    let mut unready = Duration::ZERO;
    let mut last = Instant::now();
    while !done.load(Ordering::Relaxed) {
        let pods = apps.kube.json(&["get", "pods"]);
        let passed = last.elapsed();
        last = Instant::now();
        let pods = pods.unwrap();
        let mut pods = pods["items"].as_array().into_iter().flatten();
        if pods.any(|pod| !is_ready(pod)) {
            unready += passed;
        }
        thread::sleep(POLL_INTERVAL);
    }
    unready
}

fn is_ready(pod: &Value) -> bool {
    let conditions = pod["status"]["conditions"].as_array();
    let mut conditions = conditions.into_iter().flatten();
    conditions.any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
}
