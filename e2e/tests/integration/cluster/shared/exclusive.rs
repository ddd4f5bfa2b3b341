//! Tests that an app receives each event of a cron binding only once. This must hold even though
//! every replica of the app's shared instance runs the binding.

use std::{collections::BTreeMap, thread, time::Duration};

use jiff::Timestamp;
use serde_json::{Value, json};
use trilby_e2e::{Apps, modes::TestApp};
use trilby_test_process::until;

use super::{SHARED, broker, instance, instances};
use crate::cluster::stage::with_resources;

const TIMEOUT: Duration = Duration::from_mins(1);
/// How long the test observes the cron events. This time is long enough to elect a new leader, even
/// if the old leader does not release its Lease.
const OBSERVATION_PERIOD: Duration = Duration::from_secs(30);

#[test]
#[ignore = "needs the local cluster"]
fn cron_binding_ticks_once_with_two_instances_and_after_failover() {
    with_resources(|_, apps| {
        broker(apps);
        instance(apps, "clock", &json!({"replicas": 2}));
        apps.kube.apply(&component().to_string()).unwrap();
        TestApp::new("clock", SHARED).up(apps).unwrap();
        let both = || Ok((instances(apps, "clock").len() == 2).then_some(()));
        until("both instances are ready", TIMEOUT, both).unwrap();
        let is_ticking = || Ok((ticks(apps).len() >= 3).then_some(()));
        until("the clock ticks", TIMEOUT, is_ticking).unwrap();
        let settled = ticks(apps).len();
        thread::sleep(OBSERVATION_PERIOD);
        let (twice, missed) = count_duplicates_and_gaps(&ticks(apps), settled);
        println!("two instances: {twice} ticks duplicated, {missed} missed");
        assert_eq!((twice, missed), (0, 0), "{:?}", ticks(apps));

        let old_leader = leader(apps);
        let settled = ticks(apps).len();
        let args = ["delete", "pod", &old_leader, "--wait=false"];
        apps.kube.run(&args).unwrap();
        let another = || Ok((leader(apps) != old_leader).then_some(()));
        until("another instance becomes the leader", TIMEOUT, another).unwrap();
        thread::sleep(OBSERVATION_PERIOD);
        let (twice, missed) = count_duplicates_and_gaps(&ticks(apps), settled);
        println!("after the leader was deleted: {twice} ticks duplicated, {missed} missed");
        assert!(twice <= 1 && missed == 0, "{:?}", ticks(apps));
    });
}

/// Returns a cron binding that fires on every even second of the wall clock. All replicas of the
/// shared instance therefore fire at the same time.
fn component() -> Value {
    json!({
        "apiVersion": "dapr.io/v1alpha1", "kind": "Component",
        "metadata": {"name": "clock"}, "scopes": ["clock"],
        "spec": {"type": "bindings.cron", "version": "v1", "metadata": [
            {"name": "schedule", "value": "*/2 * * * * *"},
            {"name": "direction", "value": "input"},
            {"name": "route", "value": "/ticks"},
        ]},
    })
}

/// Returns how many times each cron event was delivered, keyed by the event's Unix time in seconds.
fn ticks(apps: &Apps<'_>) -> BTreeMap<u64, usize> {
    let data = apps.kube.call("ledger", "received/data", None).unwrap();
    let data: Vec<Value> = serde_json::from_str(&data).unwrap();
    let mut counts = BTreeMap::new();
    for second in data.iter().filter_map(|data| second(data.as_str()?)) {
        *counts.entry(second).or_default() += 1;
    }
    counts
}

/// Parses a time in Go's format, such as `2026-01-02 03:04:05.678 +0000 UTC`, into Unix seconds.
fn second(time: &str) -> Option<u64> {
    let time: Timestamp = format!("{}Z", time.get(..19)?).parse().ok()?;
    time.as_second().try_into().ok()
}

/// Returns the number of duplicated cron events and the number of missed cron events. `from` is the
/// number of initial events to skip.
fn count_duplicates_and_gaps(ticks: &BTreeMap<u64, usize>, from: usize) -> (usize, usize) {
    let ticks: Vec<(u64, usize)> = ticks
        .iter()
        .skip(from)
        .map(|(at, count)| (*at, *count))
        .collect();
    let twice = ticks.iter().filter(|(_, count)| *count > 1).count();
    let gap = |pair: &[(u64, usize)]| (pair[1].0 - pair[0].0) / 2;
    let gaps = ticks.windows(2).map(gap).filter(|gap| *gap > 1);
    let missed = gaps.map(|gap| usize::try_from(gap - 1).unwrap()).sum();
    (twice, missed)
}

/// Returns the name of the pod that holds the Lease.
fn leader(apps: &Apps<'_>) -> String {
    let path = "leases/clock-shared";
    let lease = apps.kube.get("coordination.k8s.io/v1", path).unwrap();
    let holder = lease["spec"]["holderIdentity"].as_str().unwrap_or_default();
    holder
        .rsplit_once('_')
        .map_or(String::new(), |(pod, _)| pod.to_owned())
}
