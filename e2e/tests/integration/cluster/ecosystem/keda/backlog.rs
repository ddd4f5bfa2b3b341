//! Tests that KEDA scales apps on their backlog in a scheduler with three replicas.

use std::{collections::BTreeSet, thread, time::Instant};

use serde_json::{Value, json};
use trilby_e2e::{
    Apps,
    modes::{TestApp, rolled_out},
    pod,
    steps::post,
};
use trilby_test_process::summary;

use super::install;
use crate::cluster::{
    ecosystem::{replicas, wait_until},
    load::{self, DAPR},
    shared::{broker_with_timeout, live},
    stage::with_own_control_plane,
};

const SCALED_OBJECT: &str = include_str!("../../../../../manifests/backlog-scaled-object.yaml");
const WORKFLOWS: usize = 100;
const ACTIVITIES_PER_WORKFLOW: usize = 20;
/// Delay of the work that starts an app from zero. The app's pod terminates and the scheduler's busy
/// period passes within this time.
const DUE_SECONDS: u32 = 80;

/// The scenarios share one control plane and run concurrently, because they mostly wait.
#[test]
#[ignore = "needs the local cluster"]
fn workers_follow_their_backlog() {
    with_own_control_plane(&["dapr_scheduler.backlog.enabled=true"], |_, apps| {
        install(apps.kube);
        broker_with_timeout(apps, "60s");
        let limits = json!({"spec": {"workflow": {
            "maxConcurrentActivityInvocations": 10,
            "globalMaxConcurrentActivityInvocations": 40,
        }}});
        let patch = format!("--patch={limits}");
        let args = ["patch", "configuration", "demo", "--type=merge", &patch];
        apps.kube.run(&args).unwrap();
        thread::scope(|scope| {
            scope.spawn(|| long_activity_keeps_its_worker(apps));
            scope.spawn(|| only_stored_work_starts_an_app(apps));
        });
        queued_activities_scale_workers_from_one_to_four_and_back(apps);
    });
}

fn queued_activities_scale_workers_from_one_to_four_and_back(apps: &Apps<'_>) {
    deploy_worker(apps, "worker", 1_000);
    let started = Instant::now();
    let start = |id| format!("{DAPR}/workflows/dapr/fan/start?instanceID=fan-{id}");
    let urls: Vec<_> = (0..WORKFLOWS).map(start).collect();
    let body = ACTIVITIES_PER_WORKFLOW.to_string();
    let load = json!({"urls": urls, "body": body, "rate": WORKFLOWS / 10, "seconds": 10});
    let outcome = load::run(apps, "worker", &load);
    assert_eq!(outcome["failed"], 0, "{outcome}");

    autoscale(apps, "worker", 1);
    let mut peak = 0;
    wait_until(apps, "four workers run activities", || {
        peak = peak.max(backlog(apps, "worker").unwrap_or_default());
        active_workers(apps) == 4
    });
    let scaled_out = started.elapsed();
    let expected = WORKFLOWS * ACTIVITIES_PER_WORKFLOW;
    wait_until(apps, "all activities have run", || {
        BTreeSet::from_iter(recorded(apps, "branch-")).len() == expected
    });
    wait_until_completed(apps);
    let completed = started.elapsed();
    wait_until(apps, "one worker is left", || replicas(apps, "worker") == 1);
    let scaled_in = started.elapsed();
    wait_until(apps, "the backlog is empty", || {
        backlog(apps, "worker") == Some(0)
    });
    let repeated = recorded(apps, "branch-").len() - expected;
    summary::outcome(format!(
        "Scaling on the backlog: {expected} activities in {completed:.0?}, none lost, {repeated} \
         repeated."
    ));
    println!(
        "backlog up to {peak}: 4 workers after {scaled_out:.0?}, 1 worker after {scaled_in:.0?}"
    );
}

/// The activity takes twice as long as the scheduler's busy period and KEDA's cooldown together.
fn long_activity_keeps_its_worker(apps: &Apps<'_>) {
    deploy_worker(apps, "slow", 75_000);
    let worker = pod(apps.kube, "slow").unwrap();
    let start = format!("{DAPR}/workflows/dapr/chain/start?instanceID=long");
    post(apps, "slow", &start, &json!(1)).unwrap();
    autoscale(apps, "slow", 0);
    wait_until(apps, "the long activity has finished", || {
        assert_eq!(pod(apps.kube, "slow").ok().as_ref(), Some(&worker));
        !recorded(apps, r#""long""#).is_empty()
    });
    wait_until(apps, "the idle worker is removed", || {
        replicas(apps, "slow") == 0
    });
    assert_eq!(recorded(apps, r#""long""#).len(), 1);
}

fn only_stored_work_starts_an_app(apps: &Apps<'_>) {
    // daprd 1.18.2 fails to deliver a job that has no data.
    let due = json!({"dueTime": format!("{DUE_SECONDS}s"), "data": 1});
    let start = |id| format!("workflows/dapr/trip/start?instanceID={id}");
    let job = "jobs/wakes-job";
    let reminder = "actors/reminder/a/reminders/wakes-reminder";
    thread::scope(|scope| {
        scope.spawn(|| starts_from_zero(apps, "job", job, &due));
        scope.spawn(|| starts_from_zero(apps, "reminder", reminder, &due));
        scope.spawn(|| starts_from_zero(apps, "timer", &start("wakes-timer"), &json!(DUE_SECONDS)));

        // The workflow's timer is in the future, so the app has no backlog.
        store_work_and_stop(apps, "idle", &start("waiting"), &json!(86_400));
        for path in [&start("new"), "workflows/dapr/waiting/raiseEvent/approved"] {
            let url = format!("{DAPR}/invoke/idle/method/api/{path}");
            let load = json!({"urls": [url], "body": "1", "rate": 1, "seconds": 1});
            assert_eq!(load::run(apps, "front", &load)["failed"], 1);
        }
    });
    let status = apps.kube.json(&["get", "scaledobject", "idle"]).unwrap()["status"].take();
    assert!(status["hpaName"].is_string(), "{status}");
    assert!(status["lastActiveTime"].is_null(), "{status}");
    assert_eq!(replicas(apps, "idle"), 0);
}

/// Checks that KEDA starts the app for the work that a request to `path` stores.
fn starts_from_zero(apps: &Apps<'_>, app: &str, path: &str, body: &Value) {
    store_work_and_stop(apps, app, path, body);
    let name = format!("wakes-{app}");
    let before = recorded(apps, &name).len();
    wait_until(apps, &format!("the {app} has started its app"), || {
        recorded(apps, &name).len() > before
    });
}

/// Posts to a path of the app's Dapr API, removes the app's pod, and hands the app over to KEDA.
fn store_work_and_stop(apps: &Apps<'_>, name: &str, path: &str, body: &Value) {
    let app = deploy_worker(apps, name, 0);
    post(apps, name, &format!("{DAPR}/{path}"), body).unwrap();
    if let Some((_, workflow)) = path.split_once("instanceID=") {
        wait_until(apps, "the workflow has set its timer", || {
            let events = recorded(apps, workflow);
            events.iter().any(|event| event.contains(r#""set""#))
        });
    }
    app.scale(apps, 0).unwrap();
    wait_until(apps, &format!("{name} has no pods and no backlog"), || {
        let pods = apps.kube.pods(&format!("app={name}")).unwrap();
        pods.is_empty() && backlog(apps, name) == Some(0)
    });
    autoscale(apps, name, 0);
}

/// Deploys an app whose activities sleep for `activity_ms`.
fn deploy_worker<'n>(apps: &Apps<'_>, name: &'n str, activity_ms: u64) -> TestApp<'n> {
    let app = TestApp {
        actors: true,
        workflows: true,
        event_delay_ms: activity_ms,
        ..TestApp::new(name, Some("sidecar"))
    };
    app.apply(apps).unwrap();
    rolled_out(apps, &format!("deployment/{name}")).unwrap();
    // A workflow without activities starts as soon as the worker is connected.
    let start = format!("{DAPR}/workflows/dapr/chain/start");
    post(apps, name, &start, &json!(0)).unwrap();
    app
}

fn autoscale(apps: &Apps<'_>, app: &str, min_replicas: u8) {
    let manifest = SCALED_OBJECT
        .replace("${NAME}", app)
        .replace("${MIN_REPLICAS}", &min_replicas.to_string())
        .replace("${NAMESPACE}", apps.kube.namespace())
        .replace("${CONTROL_PLANE}", apps.kube.control_plane().namespace());
    apps.kube.apply(&manifest).unwrap();
}

/// Returns the app's backlog, or `None` if the scheduler responds with an error.
fn backlog(apps: &Apps<'_>, app: &str) -> Option<u64> {
    let path = format!(
        "/api/v1/namespaces/{}/services/dapr-scheduler-server-a:backlog/proxy/backlog/{}/{app}",
        apps.kube.control_plane().namespace(),
        apps.kube.namespace(),
    );
    let response = apps.kube.request(&path, None).ok()?;
    serde_json::from_str::<Value>(&response).unwrap()["backlog"].as_u64()
}

/// Returns the number of ready worker pods that have finished an activity.
fn active_workers(apps: &Apps<'_>) -> usize {
    let has_worked = |pod: &&Value| {
        let name = pod["metadata"]["name"].as_str().unwrap();
        let count = apps.kube.call(name, "received/count", None);
        count.is_ok_and(|count| count.trim() != "0")
    };
    live(apps, "app=worker").iter().filter(has_worked).count()
}

/// Returns the events in the ledger whose JSON contains `text`.
fn recorded(apps: &Apps<'_>, text: &str) -> Vec<String> {
    let events = apps.kube.call("ledger", "received", None).unwrap();
    let events: Vec<Value> = serde_json::from_str(&events).unwrap();
    let events = events.iter().map(Value::to_string);
    events.filter(|event| event.contains(text)).collect()
}

fn wait_until_completed(apps: &Apps<'_>) {
    let is_completed = |id| {
        let path = format!("api/workflows/dapr/fan-{id}");
        let status = pod(apps.kube, "worker").and_then(|pod| apps.kube.call(&pod, &path, None));
        status.is_ok_and(|status| status.contains(r#""runtimeStatus":"COMPLETED""#))
    };
    let mut open: Vec<_> = (0..WORKFLOWS).collect();
    wait_until(apps, "all workflows have completed", || {
        open.retain(|id| !is_completed(*id));
        open.is_empty()
    });
}
