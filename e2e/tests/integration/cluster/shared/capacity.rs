//! Scales an app with slow handlers from 2 to 30 pods and back, with sidecars and on a shared instance.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::atomic::{AtomicU32, Ordering::Relaxed},
    thread,
    time::{Duration, Instant},
};

use serde_json::{Value, json};
use trilby_e2e::{
    Apps,
    load::DAPR,
    modes::{TestApp, rolled_out},
};
use trilby_test_process::summary;

use super::{SHARED, broker, field, instances, ledger, patch_spec, wait_until};
use crate::cluster::{
    load,
    stage::{local_cluster, wait_for_terminations, with_apps},
};

/// Time that the app takes for a message or an invocation. The CPUs are then not the limit.
const HANDLER_MS: u32 = 3_000;
/// A sidecar handles 10 messages at a time, so this rate exceeds its capacity by a fifth.
const MESSAGES_PER_POD_AND_SECOND: u32 = 4;
const INVOCATIONS_PER_POD_AND_SECOND: u32 = 2;
const LOAD_SECONDS: u32 = 20;

/// The results for one number of pods.
struct Figures {
    messages_per_second: f64,
    invocations_per_second: f64,
    /// The anonymous memory of daprd, the proxies and the relays, in MiB, before and after the load.
    memory: [f64; 2],
}

/// With the limits of one sidecar for each replica, the messages for 30 pods would miss the deadline.
#[test]
#[ignore = "needs the local cluster"]
fn instance_follows_its_app_from_2_to_30_pods_and_back() {
    with_apps(|_, apps| {
        broker(apps);
        let defaults = json!({"metadata": [{"name": "redisHost", "value": "redis:6379"}]});
        patch_spec(apps, "component/broker", &defaults);

        let control = start(apps, "control", Some("sidecar"));
        let few = measure(apps, &control, 2);
        control.scale(apps, 30).unwrap();
        rolled_out(apps, "deployment/control").unwrap();
        let many = measure(apps, &control, 30);
        control.down(apps).unwrap();
        wait_for_terminations(apps.kube);

        let app = start(apps, "shop", SHARED);
        let mut sent = Vec::new();
        for (pods, size, control) in [(2, "", &few), (30, "16", &many), (2, "", &few)] {
            sent.extend(scale_under_load(apps, &app, pods, size));
            assert_replicas_are_spread(apps);
            let shared = measure(apps, &app, pods);
            summary::outcome(format!(
                "{pods} pods, instance and sidecars: {:.1} and {:.1} messages per second, {:.1} and \
                 {:.1} invocations per second, {:.0?} and {:.0?} MiB before and after the load.",
                shared.messages_per_second,
                control.messages_per_second,
                shared.invocations_per_second,
                control.invocations_per_second,
                shared.memory,
                control.memory,
            ));
        }
        // Redis waits a minute before it redelivers a message that a terminating daprd has taken.
        wait_for_messages(apps, &sent);
    });
}

fn start<'a>(apps: &Apps<'_>, name: &'a str, mode: Option<&'a str>) -> TestApp<'a> {
    let app = TestApp {
        replicas: 2,
        event_delay_ms: HANDLER_MS.into(),
        ..TestApp::new(name, mode)
    };
    app.up(apps).unwrap();
    let path = format!("call/{name}/hello");
    load::wait_for_response(apps, "front", &path, Duration::from_mins(2));
    app
}

/// Scales the app. Sends it invocations and messages until the replicas have this `size` and all old
/// pods are gone. Returns the messages.
fn scale_under_load(apps: &Apps<'_>, app: &TestApp<'_>, pods: u8, size: &str) -> Vec<u64> {
    let urls = [
        format!("{DAPR}/invoke/shop/method/sleep/500"),
        format!("{DAPR}/invoke/shop/method/state/nothing"),
    ];
    let scale = || {
        app.scale(apps, pods).unwrap();
        rolled_out(apps, "deployment/shop").unwrap();
        let path = r".spec.template.metadata.annotations.trilby\.dev/replica-size";
        wait_until(apps, "the replicas have their size", || {
            field(apps, "deployment/shop-shared", path) == size
        });
        rolled_out(apps, "deployment/shop-shared").unwrap();
        wait_for_terminations(apps.kube);
    };
    let mut numbers = Vec::new();
    thread::scope(|scope| {
        let calling = scope.spawn(|| load::while_calling(apps, &urls, 10, scale));
        while !calling.is_finished() {
            numbers.extend(send(apps, &format!("publish/broker/{}", app.name), 4, 2));
        }
        println!("while scaling to {pods} pods: {}", calling.join().unwrap());
    });
    numbers
}

/// Posts a number to daprd in each call. Returns the numbers, which are unique in this test.
fn send(apps: &Apps<'_>, path: &str, rate: u32, seconds: u32) -> Vec<u64> {
    static NEXT: AtomicU32 = AtomicU32::new(1_000);
    let prefix = NEXT.fetch_add(1, Relaxed);
    let urls = [format!("{DAPR}/{path}")];
    let load =
        json!({"urls": urls, "body": format!("{prefix}#"), "rate": rate, "seconds": seconds});
    let outcome = load::run(apps, "front", &load);
    assert_eq!(outcome["failed"], 0, "{path}: {outcome}");
    let numbers = (0..rate * seconds).map(|call| format!("{prefix}{call}").parse().unwrap());
    numbers.collect()
}

/// Waits until the app has received each number, and returns the most deliveries of one number.
fn wait_for_messages(apps: &Apps<'_>, numbers: &[u64]) -> usize {
    let mut most = None;
    wait_until(apps, "all messages have arrived", || {
        let counts = ledger(apps);
        most = numbers
            .iter()
            .try_fold(0, |most, number| Some(most.max(*counts.get(number)?)));
        most.is_some()
    });
    most.unwrap()
}

fn assert_replicas_are_spread(apps: &Apps<'_>) {
    let replicas = instances(apps, "shop");
    assert_eq!(replicas.len(), 2);
    let node = |pod: &Value| pod["spec"]["nodeName"].to_string();
    let nodes: BTreeSet<_> = replicas.iter().map(node).collect();
    let available = local_cluster().node_names().unwrap().len();
    assert_eq!(nodes.len(), available.min(2), "{nodes:?}");
}

/// Sends messages and invocations at the same time. No message may be delivered twice.
fn measure(apps: &Apps<'_>, app: &TestApp<'_>, pods: u8) -> Figures {
    let name = app.name;
    let send =
        |path: String, per_pod: u32| send(apps, &path, per_pod * u32::from(pods), LOAD_SECONDS);
    let memory_before = memory(apps, name);
    let started = Instant::now();
    let per_second = |calls: Vec<u64>| {
        f64::from(u32::try_from(calls.len()).unwrap()) / started.elapsed().as_secs_f64()
    };
    let (messages_per_second, invocations_per_second) = thread::scope(|scope| {
        let path = format!("invoke/{name}/method/sleep/{HANDLER_MS}");
        let invocations = scope.spawn(|| per_second(send(path, INVOCATIONS_PER_POD_AND_SECOND)));
        let published = send(
            format!("publish/broker/{name}"),
            MESSAGES_PER_POD_AND_SECOND,
        );
        assert_eq!(wait_for_messages(apps, &published), 1, "{name}");
        (per_second(published), invocations.join().unwrap())
    });
    Figures {
        messages_per_second,
        invocations_per_second,
        memory: [memory_before, memory(apps, name)],
    }
}

/// Returns the anonymous memory of the Dapr containers of an app and its instance, in MiB.
fn memory(apps: &Apps<'_>, name: &str) -> f64 {
    let mut by_container = BTreeMap::<String, f64>::new();
    for node in local_cluster().node_names().unwrap() {
        let uri = format!("/api/v1/nodes/{node}/proxy/stats/summary");
        let stats: Value = serde_json::from_str(&apps.kube.request(&uri, None).unwrap()).unwrap();
        let pods = stats["pods"].as_array().unwrap().iter().filter(|pod| {
            pod["podRef"]["namespace"] == apps.kube.namespace()
                && pod["podRef"]["name"].as_str().unwrap().starts_with(name)
        });
        let containers = pods.filter_map(|pod| pod["containers"].as_array());
        let of_dapr = containers
            .flatten()
            .filter(|container| container["name"] != "app");
        for container in of_dapr {
            let bytes = container["memory"]["rssBytes"].as_f64().unwrap_or_default();
            let name = container["name"].as_str().unwrap().to_owned();
            *by_container.entry(name).or_default() += bytes / f64::from(1 << 20);
        }
    }
    println!("memory of {name} in MiB: {by_container:.1?}");
    by_container.values().sum()
}
