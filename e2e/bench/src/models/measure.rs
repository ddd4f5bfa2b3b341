//! Measures the start time, the memory and the calls of an app in one model.

use std::{
    collections::{BTreeMap, BTreeSet},
    thread,
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use serde_json::{Value, json};
use trilby_e2e::{
    Apps,
    load::{self, DAPR},
    modes::{TestApp, rolled_out},
    processes::{Processes, container_status},
};
use trilby_test_process::{until, usage};

use super::model::Model;

/// The largest number of pods, and the numbers that the table shows.
pub(super) const MAX_PODS: u8 = 30;
pub(super) const SIZES: [u8; 3] = [1, 6, MAX_PODS];

/// The app grows one pod at a time up to this size, and then in steps of this many pods.
const SINGLE_STEPS: u8 = 12;
const LARGE_STEP: usize = 6;

const APP: &str = "measured";
const CALLER: &str = "caller";
const RELAY: &str = "trilby-relay";
const PAYLOAD_BYTES: usize = 1024;
/// Duration of each series of calls.
const SECONDS: u32 = 3;
/// Callers cache the address of a deleted sidecar for up to 25 seconds.
const SETTLE_TIME: Duration = Duration::from_secs(30);
const TIMEOUT: Duration = Duration::from_mins(2);

/// The measurements of one model.
pub(super) struct Measured {
    pub(super) model: Model,
    /// Median time from the request for one more pod until that pod has read state, in seconds.
    pub(super) start: f64,
    /// PSS of all daprd processes, proxies and relays in MiB, by the number of pods.
    pub(super) memory: BTreeMap<u8, f64>,
    /// Anonymous memory of the largest relay after the calls, in MiB.
    pub(super) relay_memory: f64,
    /// The calls at each of [`SIZES`]. Empty without Dapr.
    pub(super) calls: Vec<Calls>,
}

/// Median durations of sequential calls, in milliseconds.
#[derive(Clone, Copy)]
pub(super) struct Calls {
    /// Saving a value in Redis.
    pub(super) state: f64,
    /// A service invocation between two apps in the same model.
    pub(super) invocation: f64,
}

pub(super) fn all(apps: &Apps<'_>, model: Model) -> Result<Measured> {
    let app = model.deploy(apps, APP)?;
    let mut starts = Vec::new();
    let mut memory = BTreeMap::new();
    let mut known = BTreeSet::new();
    for pods in (1..SINGLE_STEPS).chain((SINGLE_STEPS..=MAX_PODS).step_by(LARGE_STEP)) {
        let requested = Timestamp::now();
        app.scale(apps, pods)?;
        rolled_out(apps, &format!("deployment/{APP}"))?;
        let added = new_pods(apps, &mut known)?;
        if let ([pod], 2..) = (&added[..], pods) {
            starts.push(seconds_until_listening(apps, pod, requested)?);
        }
        if model != Model::WithoutDapr {
            added.iter().try_for_each(|pod| warm_up(apps, pod))?;
        }
        let pss = read_memory(apps, &["daprd", "proxy", RELAY], usage::proportional_memory)?;
        memory.insert(pods, pss.iter().fold(0.0, |total, size| total + size));
    }
    starts.sort_by(f64::total_cmp);
    let calls = calls_while_shrinking(apps, model, &app)?;
    let relays = read_memory(apps, &[RELAY], |pid| Ok(usage::memory(pid)?.anonymous))?;
    Ok(Measured {
        model,
        start: starts[starts.len() / 2],
        memory,
        relay_memory: relays.into_iter().fold(0.0, f64::max),
        calls,
    })
}

/// Returns the names of the app's pods that are not in `known`, and adds them.
fn new_pods(apps: &Apps<'_>, known: &mut BTreeSet<String>) -> Result<Vec<String>> {
    let pods = apps.kube.pods(&format!("app={APP}"))?;
    let names = pods
        .iter()
        .filter_map(|pod| pod["metadata"]["name"].as_str());
    let names = names.map(str::to_owned);
    Ok(names.filter(|name| known.insert(name.clone())).collect())
}

/// Takes the time from the app's first log line, because the kubelet updates a pod's status only once
/// a second.
pub(crate) fn seconds_until_listening(apps: &Apps<'_>, pod: &str, since: Timestamp) -> Result<f64> {
    let arguments = ["logs", pod, "--container=app", "--timestamps"];
    let log = apps.kube.run(&arguments)?;
    let (time, _) = log.split_once(' ').context("the app has logged nothing")?;
    let listening: Timestamp = time.parse()?;
    Ok(listening.duration_since(since).as_secs_f64())
}

/// Lets a pod save state for a second, because an unused daprd needs less memory.
fn warm_up(apps: &Apps<'_>, pod: &str) -> Result<()> {
    let load = sequential_calls("state/statestore", PAYLOAD_BYTES, 1).to_string();
    apps.kube.call(pod, "load", Some(&load)).map(drop)
}

/// Returns the memory of each container with one of these names, in MiB. `read` returns KiB.
fn read_memory(
    apps: &Apps<'_>,
    containers: &[&str],
    read: fn(u32) -> Result<u64>,
) -> Result<Vec<f64>> {
    let pods = settled_pods(apps)?;
    let processes = Processes::read();
    let mut sizes = Vec::new();
    for pod in &pods {
        for status in containers
            .iter()
            .filter_map(|name| container_status(pod, name))
        {
            let pid = processes.find(status).context("a container has exited")?;
            sizes.push(f64::from(u32::try_from(read(pid)?)?) / 1024.0);
        }
    }
    Ok(sizes)
}

/// Returns the pods that are not terminating, once all are ready. An instance replaces its replicas
/// as the app grows.
fn settled_pods(apps: &Apps<'_>) -> Result<Vec<Value>> {
    let is_ready = |pod: &Value| {
        let mut conditions = pod["status"]["conditions"].as_array().into_iter().flatten();
        conditions.any(|one| one["type"] == "Ready" && one["status"] == "True")
    };
    until("all pods are ready", TIMEOUT, || {
        let mut pods = apps.kube.pods("")?;
        pods.retain(|pod| pod["metadata"]["deletionTimestamp"].is_null());
        Ok(pods.iter().all(is_ready).then_some(pods))
    })
}

fn calls_while_shrinking(apps: &Apps<'_>, model: Model, app: &TestApp<'_>) -> Result<Vec<Calls>> {
    let mut calls = Vec::new();
    if model == Model::WithoutDapr {
        return Ok(calls);
    }
    model.deploy(apps, CALLER)?;
    for pods in SIZES.into_iter().rev() {
        app.scale(apps, pods)?;
        until("the surplus pods are gone", TIMEOUT, || {
            let left = apps.kube.pods(&format!("app={APP}"))?.len();
            Ok((left == usize::from(pods)).then_some(()))
        })?;
        if model == Model::Sidecars && pods < MAX_PODS {
            thread::sleep(SETTLE_TIME);
        }
        let median = |from, path: &str| median_millis(apps, from, path, PAYLOAD_BYTES, SECONDS);
        calls.push(Calls {
            state: median(APP, "state/statestore")?,
            invocation: median(CALLER, &format!("invoke/{APP}/method/hello"))?,
        });
    }
    calls.reverse();
    Ok(calls)
}

/// Makes the app `from` post values of this many bytes to daprd, and returns the median duration.
pub(super) fn median_millis(
    apps: &Apps<'_>,
    from: &str,
    path: &str,
    bytes: usize,
    seconds: u32,
) -> Result<f64> {
    let outcome = load::run(apps, from, &sequential_calls(path, bytes, seconds))?;
    ensure!(outcome["failed"] == 0, "calls have failed: {outcome}");
    let median = outcome["median_us"].as_f64();
    Ok(median.context("the report has no median")? / 1000.0)
}

fn sequential_calls(path: &str, bytes: usize, seconds: u32) -> Value {
    let body = json!([{"key": "order-#", "value": "x".repeat(bytes)}]).to_string();
    let urls = [format!("{DAPR}/{path}")];
    json!({"urls": urls, "body": body, "rate": 200, "seconds": seconds, "max_in_flight": 1})
}
