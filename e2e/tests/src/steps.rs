//! The steps of the demo. Each step verifies one feature and returns a line of evidence.

mod certificates;
mod jobs;
mod model_change;
mod shared_job;

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;
use trilby_test_process::until;

use crate::{
    Apps,
    apps::{LATE_COMPONENT, pod},
};

pub use certificates::{certificate_chain, roots};
pub use jobs::{jobs, post, wait_for_event, workflow};
pub use model_change::change_model;

/// Timeout for operations that normally take a second or two.
const TIMEOUT: Duration = Duration::from_secs(30);

/// A demo step: a title, and a function that verifies one feature. The function returns a line of
/// text that describes what it observed.
pub type Step = (&'static str, fn(&Apps<'_>) -> Result<String>);

/// The quick steps, in the order in which the demo runs them. Each title must fit into 38 characters in
/// the demo's table.
pub const STEPS: [Step; 14] = [
    ("annotated pods get a sidecar", sidecars),
    ("other pods are not modified", plain_pod_is_unmodified),
    ("an invalid annotation is reported", wrong_annotation),
    ("sentry issues sidecar certificates", certificate_chain),
    ("a sidecar loads its Configuration", configuration),
    ("a Component reads a Secret", secret_reference),
    ("an app saves and reads state", state),
    ("one app invokes another", invocation),
    ("a message is published and received", publish_subscribe),
    ("an actor counts to 100", actor),
    ("a job and a reminder are delivered", jobs),
    ("a new Component is hot-reloaded", hot_reload),
    ("each app gets a Service", service),
    ("deleting an app deletes its Service", service_deletion),
];

/// The steps that follow [`STEPS`], and that need shared instances.
pub const SHARED_STEPS: [Step; 1] = [("a Job runs without a sidecar", shared_job::job)];

/// The steps that `cargo xtask demo --all` adds.
pub const SLOW_STEPS: [Step; 1] = [("a workflow survives pod deletion", workflow)];

fn call(apps: &Apps<'_>, app: &str, path: &str) -> Result<String> {
    apps.kube.call(&pod(apps.kube, app)?, path, None)
}

fn sidecars(apps: &Apps<'_>) -> Result<String> {
    let front = pod(apps.kube, "front")?;
    let back = pod(apps.kube, "back")?;
    for name in [&front, &back] {
        let pod = apps.kube.json(&["get", "pod", name])?;
        let containers = pod["spec"]["containers"]
            .as_array()
            .context("the pod has no containers")?;
        ensure!(
            containers
                .iter()
                .any(|container| container["name"] == "daprd"),
            "pod {name} has no daprd container"
        );
    }
    Ok(format!("pods {front} and {back} have 2/2 containers ready"))
}

fn plain_pod_is_unmodified(apps: &Apps<'_>) -> Result<String> {
    apps.plain()?;
    let pod = apps.kube.json(&["get", "pod", "plain"])?;
    let containers = pod["spec"]["containers"]
        .as_array()
        .context("the pod has no containers")?;
    ensure!(
        containers.len() == 1,
        "pod plain has {} containers, expected 1",
        containers.len()
    );
    let is_dapr_key = |key: &String| key.starts_with("dapr.io/");
    let metadata = [&pod["metadata"]["annotations"], &pod["metadata"]["labels"]];
    let keys: Vec<_> = metadata
        .iter()
        .filter_map(|map| map.as_object())
        .flatten()
        .collect();
    ensure!(
        !keys.iter().any(|(key, _)| is_dapr_key(key)),
        "pod plain has Dapr labels or annotations: {keys:?}"
    );
    Ok("pod plain has one container and no dapr.io labels or annotations".to_owned())
}

fn wrong_annotation(apps: &Apps<'_>) -> Result<String> {
    let response = apps
        .wrong_port()
        .unwrap_or_else(|error| format!("{error:#}"));
    let line = response
        .lines()
        .find(|line| line.contains("dapr.io/app-port"));
    let line = line.with_context(|| {
        format!("the API server's response does not name the annotation: {response}")
    })?;
    ensure!(
        line.contains("abc"),
        "the API server's response does not include the invalid value: {line}"
    );
    Ok(line.trim().to_owned())
}

fn metadata(apps: &Apps<'_>, app: &str) -> Result<Value> {
    Ok(serde_json::from_str(&call(apps, app, "metadata")?)?)
}

fn configuration(apps: &Apps<'_>) -> Result<String> {
    let features = &metadata(apps, "front")?["enabledFeatures"];
    let enabled = features
        .as_array()
        .is_some_and(|names| names.iter().any(|name| name == "ActorStateTTL"));
    ensure!(
        enabled,
        "ActorStateTTL is not among the sidecar's enabled features: {features}"
    );
    Ok(format!(
        "features enabled by Configuration demo: {features}"
    ))
}

fn secret_reference(apps: &Apps<'_>) -> Result<String> {
    let response = call(apps, "front", "binding/back-by-secret/hello")?;
    let back = pod(apps.kube, "back")?;
    ensure!(
        response == back,
        "the binding returned {response:?}, expected {back}"
    );
    Ok(format!(
        "a binding reached {back} with the URL from Secret back-address"
    ))
}

fn state(apps: &Apps<'_>) -> Result<String> {
    let front = pod(apps.kube, "front")?;
    apps.kube
        .call(&front, "state/order", Some("{\"id\": 42}"))?;
    let read = apps.kube.call(&front, "state/order", None)?;
    let value: Value = serde_json::from_str(&read)?;
    ensure!(
        value["id"] == 42,
        "the state store returned {read}, expected id 42"
    );
    Ok(format!(
        "saved and read back {value} through localhost:3500"
    ))
}

fn invocation(apps: &Apps<'_>) -> Result<String> {
    let back = pod(apps.kube, "back")?;
    // The first call may hit a negative DNS response that was cached before the Service existed.
    let response = until("front reaches back", TIMEOUT, || {
        let response = call(apps, "front", "call/back/hello").ok();
        Ok(response.filter(|response| *response == back))
    })?;
    Ok(format!(
        "app front called pod {response} through both sidecars"
    ))
}

fn publish_subscribe(apps: &Apps<'_>) -> Result<String> {
    let front = pod(apps.kube, "front")?;
    apps.kube
        .call(&front, "publish/orders", Some("{\"order\": 7}"))?;
    until("the message is delivered", TIMEOUT, || {
        let received = apps.kube.call(&front, "received", None)?;
        Ok(received.contains("\"order\":7").then_some(()))
    })?;
    Ok("order 7 was delivered on topic orders (pubsub.in-memory)".to_owned())
}

fn actor(apps: &Apps<'_>) -> Result<String> {
    let front = pod(apps.kube, "front")?;
    let id = format!("demo-{}", std::process::id());
    for expected in 1..=100_u32 {
        let counted = apps.kube.call(&front, &format!("count/{id}"), None)?;
        ensure!(
            counted.trim() == expected.to_string(),
            "call {expected} returned the count {counted}"
        );
    }
    Ok(format!(
        "app front called actor counter/{id} in app back 100 times"
    ))
}

fn hot_reload(apps: &Apps<'_>) -> Result<String> {
    let loaded = || -> Result<bool> {
        let components = metadata(apps, "front")?["components"].clone();
        Ok(components
            .as_array()
            .is_some_and(|list| list.iter().any(|component| component["name"] == "late")))
    };
    remove_late(apps)?;
    until("the sidecar unloads Component late", TIMEOUT, || {
        Ok((!loaded()?).then_some(()))
    })?;
    apps.kube.apply(LATE_COMPONENT)?;
    let applied = std::time::Instant::now();
    until("the sidecar loads Component late", TIMEOUT, || {
        Ok(loaded()?.then_some(()))
    })?;
    let elapsed = applied.elapsed();
    remove_late(apps)?;
    Ok(format!(
        "loaded {:.1} s after kubectl apply, without a restart",
        elapsed.as_secs_f32()
    ))
}

fn remove_late(apps: &Apps<'_>) -> Result<()> {
    let args = ["delete", "component.dapr.io", "late"];
    apps.kube
        .run(&[&args[..], &["--ignore-not-found"]].concat())?;
    Ok(())
}

fn service(apps: &Apps<'_>) -> Result<String> {
    for app in ["front-dapr", "back-dapr"] {
        let service = apps.kube.json(&["get", "service", app])?;
        ensure!(
            service["spec"]["clusterIP"] == "None",
            "Service {app} is not headless"
        );
    }
    Ok("headless Services front-dapr and back-dapr exist".to_owned())
}

fn service_deletion(apps: &Apps<'_>) -> Result<String> {
    apps.kube.run(&["delete", "deployment", "front"])?;
    until("Service front-dapr is deleted", TIMEOUT, || {
        let args = ["get", "service", "front-dapr"];
        match apps.kube.run(&args) {
            Ok(_) => Ok(None),
            Err(error) if format!("{error:#}").contains("NotFound") => Ok(Some(())),
            Err(error) => bail!(error),
        }
    })?;
    Ok("Service front-dapr was removed with Deployment front".to_owned())
}
