//! What it costs to edit a resource in use, with Dapr's own control plane and with ours.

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

use super::releases::{Maker, Releases};
use crate::{
    load::{self, DAPR},
    rolling_restart::scale,
    stage::{alone, settled},
};

/// Calls per second, and for how long.
const RATE: u32 = 20;
const SECONDS: u64 = 100;
/// Each kind is edited once in that time.
const EDIT_INTERVAL: Duration = Duration::from_secs(25);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// What people lose by it.
struct Cost {
    calls: Outcome,
    /// How long a pod of the two applications was not ready.
    unready: Duration,
}

#[test]
fn edits_of_what_is_in_use_cost_no_readiness_and_fewer_calls_than_with_the_original() {
    alone(|install, apps| {
        let releases = Releases::prepare(install, false);
        releases.begin_with_the_original(apps);
        let original = measure(apps, "original");
        releases.switch(Maker::Ours);
        restart(apps);
        let ours = measure(apps, "ours");
        assert_eq!(ours.unready, Duration::ZERO);
        assert!(ours.calls.failed <= original.calls.failed);
    });
}

/// Sidecars as the present control plane makes them.
fn restart(apps: &Apps<'_>) {
    let words = ["rollout", "restart", "deployment/front", "deployment/back"];
    apps.kube.run(&words).unwrap();
    apps.ready().unwrap();
}

fn measure(apps: &Apps<'_>, maker: &str) -> Cost {
    let words = ["scale", "deployment/front", "--replicas=2"];
    apps.kube.run(&words).unwrap();
    scale(apps, 2);
    settled(apps);
    load::reached(apps, "front", "call/back/hello", Duration::from_mins(2));
    let over = AtomicBool::new(false);
    let cost = thread::scope(|scope| {
        let unready = scope.spawn(|| unready(apps, &over));
        let edits = scope.spawn(|| edit_each(apps));
        let begun = Instant::now();
        let url = [format!("{DAPR}/invoke/back/method/hello")];
        let mut calls = Outcome::default();
        calls.add(begun, &load::call(apps, "front", &url, RATE, SECONDS));
        edits.join().unwrap();
        over.store(true, Ordering::Relaxed);
        Cost {
            calls,
            unready: unready.join().unwrap(),
        }
    });
    println!(
        "{maker}: {}; a pod was not ready for {:.1?}",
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

fn unready(apps: &Apps<'_>, over: &AtomicBool) -> Duration {
    let (mut unready, mut last) = (Duration::ZERO, Instant::now());
    while !over.load(Ordering::Relaxed) {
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
    conditions.any(|it| it["type"] == "Ready" && it["status"] == "True")
}
