//! Tests workflows on a shared instance.

use std::{collections::BTreeSet, ops::Range, time::Duration};

use serde_json::{Value, json};
use trilby_e2e::{
    Apps,
    modes::{TestApp, describe_namespace},
};
use trilby_test_process::until;

use super::{SHARED, broker, instance, instances};
use crate::cluster::{
    load::{self, DAPR},
    stage::with_resources,
};

pub(crate) const APP: &str = "flow";
const TIMEOUT: Duration = Duration::from_mins(2);
/// Number of workflows in each batch.
const BATCH: u32 = 20;

/// With three replicas and two app pods, at least one replica has no workflow worker.
#[test]
#[ignore = "needs the local cluster"]
fn workflows_complete_with_one_and_with_three_replicas() {
    with_resources(|_, apps| {
        broker(apps);
        instance(apps, APP, &json!({"replicas": 1}));
        let app = TestApp {
            replicas: 2,
            workflows: true,
            ..TestApp::new(APP, SHARED)
        };
        app.up(apps).unwrap();
        start(apps, 0..BATCH);
        wait_until_completed(apps, 0..BATCH);

        instance(apps, APP, &json!({"replicas": 3}));
        let has_three = || Ok((instances(apps, APP).len() == 3).then_some(()));
        until("three replicas are ready", TIMEOUT, has_three).unwrap();
        start(apps, BATCH..2 * BATCH);
        // The workflows are waiting for their timers when their replicas are replaced.
        apps.kube
            .run(&["rollout", "restart", "deployment/flow-shared"])
            .unwrap();
        wait_until_completed(apps, BATCH..2 * BATCH);
        start(apps, 2 * BATCH..3 * BATCH);
        wait_until_completed(apps, 0..3 * BATCH);
    });
}

/// Starts workflows that each run an activity, wait for two seconds, and run another activity.
fn start(apps: &Apps<'_>, ids: Range<u32>) {
    start_with_timer(apps, ids, 2);
}

pub(super) fn start_with_timer(apps: &Apps<'_>, ids: Range<u32>, seconds: u32) {
    let url = |id| format!("{DAPR}/workflows/dapr/trip/start?instanceID=trip-{id}");
    let urls: Vec<String> = ids.map(url).collect();
    let load = json!({"urls": urls, "body": seconds.to_string(), "rate": urls.len(), "seconds": 1});
    let outcome = load::run(apps, APP, &load);
    assert_eq!(outcome["failed"], 0, "{outcome}");
}

pub(crate) fn wait_until_completed(apps: &Apps<'_>, ids: Range<u32>) {
    let url = |id| format!("{DAPR}/workflows/dapr/trip-{id}");
    let mut open: BTreeSet<String> = ids.map(url).collect();
    let completed = until("all workflows have completed", TIMEOUT, || {
        let load = json!({"urls": open, "keep": true, "rate": open.len(), "seconds": 1});
        let mut outcome = load::run(apps, APP, &load);
        let responses: Option<Vec<(String, String)>> =
            serde_json::from_value(outcome["answers"].take())?;
        for (url, body) in responses.unwrap_or_default() {
            if serde_json::from_str::<Value>(&body)?["runtimeStatus"] == "COMPLETED" {
                open.remove(&url);
            }
        }
        Ok(open.is_empty().then_some(()))
    });
    completed.unwrap_or_else(|error| panic!("{error}: {open:?}\n{}", describe_namespace(apps)));
}
