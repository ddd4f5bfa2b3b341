//! The last part of the demo: an app moves from sidecars to a shared instance, and loses a replica.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use trilby_test_process::until;

use super::{TIMEOUT, call};
use crate::{
    Apps,
    load::{self, DAPR},
    memory::{self, Sample},
    modes::{TestApp, replacing_pods, rolled_out},
};

const APP: &str = "inventory";
const APP_PODS: &str = "app=inventory";
const REPLICAS: &str = "trilby.dev/instance=inventory";
const MODE: &str = "trilby.dev/mode";
const SHARED: &str = "shared-deployment";
/// The state that the app saves with sidecars, and must still read on the instance.
const STOCK: &str = r#"{"apples":42}"#;
/// A container's memory counts only after this time, because the kubelet first measures it while it
/// starts.
const WARM_UP: Duration = Duration::from_secs(5);
/// The kubelet measures a container every 10 to 20 seconds, and less often on a busy node.
const MEASUREMENT_TIMEOUT: Duration = Duration::from_mins(2);

/// Starts an app with `pods` sidecars, moves it to a shared instance under traffic, and kills a
/// replica. Passes the title and the evidence of each stage to `report`. Returns a table of the
/// memory before and after the move.
///
/// The evidence has no latencies, because those of debug builds would mislead.
///
/// # Errors
/// Fails if a call fails during the move, the app does not outlast the replica, or the memory cannot
/// be read.
pub fn change_model(apps: &Apps<'_>, pods: u8, report: impl Fn(&str, &str)) -> Result<String> {
    let app = TestApp {
        replicas: pods,
        delays_sidecar: true,
        grace_period: 30,
        ..TestApp::new(APP, Some("sidecar"))
    };
    report("an app runs with sidecars", &start(apps, &app)?);
    let before = measure(apps, &[APP_PODS])?;
    report("one annotation moves it under traffic", &bind(apps, &app)?);
    let after = measure(apps, &[APP_PODS, REPLICAS])?;
    report("it goes on when a replica is killed", &kill_replica(apps)?);
    app.down(apps)?;
    // The pods would otherwise stay for their whole grace period.
    let selector = format!("--selector={APP_PODS}");
    apps.kube
        .run(&["delete", "pods", &selector, "--now", "--wait=false"])?;
    Ok([
        row("MODEL", "DAPRD PROCESSES", "MEMORY OF DAPR"),
        memory_row("sidecar", &before),
        memory_row(SHARED, &after),
    ]
    .join("\n"))
}

fn start(apps: &Apps<'_>, app: &TestApp<'_>) -> Result<String> {
    // An earlier step may have deleted the caller.
    apps.up()?;
    app.up(apps)?;
    let pod = crate::pod(apps.kube, APP)?;
    let saves = || Ok(apps.kube.call(&pod, "state/stock", Some(STOCK)).ok());
    until("the app saves its state", TIMEOUT, saves)?;
    let responds = || Ok(call(apps, "front", &format!("call/{APP}/hello")).ok());
    until("the app responds", TIMEOUT, responds)?;
    Ok(format!(
        "{} pods of {APP} call Dapr on localhost:3500",
        app.replicas
    ))
}

/// Changes only the annotation. Meanwhile, `front` invokes a method that makes the app read its state.
fn bind(apps: &Apps<'_>, app: &TestApp<'_>) -> Result<String> {
    let metadata = json!({"annotations": {MODE: SHARED}});
    let patch = json!({"spec": {"template": {"metadata": metadata}}});
    let patch = format!("--patch={patch}");
    let bound = TestApp {
        mode: Some(SHARED),
        ..*app
    };
    let annotate = || {
        apps.kube.run(&["patch", "deployment", APP, &patch])?;
        bound.ready(apps)
    };
    let urls = [format!("{DAPR}/invoke/{APP}/method/state/stock")];
    let change = || replacing_pods(apps, APP_PODS, annotate);
    let (outcome, changed) = load::during(apps, &urls, 20, change)?;
    changed?;
    ensure!(outcome.failed == 0, "{outcome}: {:?}", outcome.failures);
    let mut responses = outcome.responses.iter();
    responses.try_for_each(|(_, body)| ensure_stock(body))?;
    Ok(format!(
        "{MODE}: {SHARED}; {} calls, 0 failed",
        outcome.calls
    ))
}

/// Deletes a replica without the time to drain, while each pod of the app reads its state.
fn kill_replica(apps: &Apps<'_>) -> Result<String> {
    let replicas = live_pods(apps, REPLICAS)?;
    let victim = replicas.iter().find_map(name);
    let victim = victim.context("the instance has no replica")?;
    let kill = || {
        // kubectl returns when the replica's processes have exited.
        apps.kube
            .run(&["delete", "pod", victim, "--now", "--timeout=2m"])?;
        rolled_out(apps, &format!("deployment/{APP}-shared"))
    };
    let pods = live_pods(apps, APP_PODS)?;
    let pods: Vec<_> = pods.iter().filter_map(name).collect();
    let urls = [format!("{DAPR}/state/statestore/stock")];
    let (outcome, killed) = load::in_pods_during(apps, &pods, &urls, 3, kill)?;
    killed?;
    // The calls that the replica has received can fail, because a relay does not repeat them.
    let (calls, failed) = (outcome.calls, outcome.failed);
    ensure!(failed < calls / 2, "{outcome}: {:?}", outcome.failures);
    for pod in &pods {
        ensure_stock(&apps.kube.call(pod, "state/stock", None)?)?;
    }
    Ok(format!(
        "the same {} pods made {calls} state calls, {failed} failed",
        pods.len()
    ))
}

fn ensure_stock(body: &str) -> Result<()> {
    ensure!(
        body.trim() == STOCK,
        "the app read the state {body:?}, expected {STOCK}"
    );
    Ok(())
}

/// Returns the samples of all containers in the selected pods, except those of the app itself.
fn measure(apps: &Apps<'_>, selectors: &[&str]) -> Result<Vec<Sample>> {
    until("the kubelet measures the pods", MEASUREMENT_TIMEOUT, || {
        let mut pods = Vec::new();
        for selector in selectors {
            pods.extend(live_pods(apps, selector)?);
        }
        let mut samples = memory::samples(apps.kube, &pods)?;
        samples.retain(|sample| sample.container != "app");
        let is_warm = samples.iter().all(|sample| sample.uptime >= WARM_UP);
        Ok((is_warm && samples.len() >= pods.len()).then_some(samples))
    })
}

/// Returns the selected pods that are not terminating.
fn live_pods(apps: &Apps<'_>, selector: &str) -> Result<Vec<Value>> {
    let mut pods = apps.kube.pods(selector)?;
    pods.retain(|pod| pod["metadata"]["deletionTimestamp"].is_null());
    Ok(pods)
}

fn name(pod: &Value) -> Option<&str> {
    pod["metadata"]["name"].as_str()
}

fn memory_row(model: &str, samples: &[Sample]) -> String {
    let processes = samples.iter().filter(|sample| sample.container == "daprd");
    let bytes: u64 = samples.iter().map(|sample| sample.bytes).sum();
    let memory = format!("{} MiB", bytes >> 20);
    row(model, &processes.count().to_string(), &memory)
}

fn row(model: &str, processes: &str, memory: &str) -> String {
    format!("  {model:<18}{processes:>16}{memory:>17}")
}
