//! Applications bound to a daprd that they share.

mod actors;
mod binding;
mod delivery;
mod exclusive;
mod functions;
mod guard;
mod jobs;
mod nodes;
mod rollout;
mod tokens;

use std::collections::BTreeMap;

use serde_json::{Value, json};
use trilby_e2e::Apps;

const BROKER: &str = include_str!("../../../manifests/broker.yaml");
/// The mode that tests use where both would do.
pub(crate) const SHARED: Option<&str> = Some("shared-deployment");

/// Starts the broker and the ledger.
fn broker(apps: &Apps<'_>) {
    broker_with_timeout(apps, "5s");
}

/// The same with a broker that repeats an event which is not acknowledged in this time.
fn broker_with_timeout(apps: &Apps<'_>, timeout: &str) {
    let manifest = BROKER.replace("${IMAGE}", &apps.image);
    let manifest = manifest.replace("${TIMEOUT}", timeout);
    apps.kube.apply(&manifest).unwrap();
    let words = [
        "wait",
        "--for=condition=Ready",
        "pod/ledger",
        "--timeout=2m",
    ];
    apps.kube.run(&words).unwrap();
}

/// How often each number is in the ledger.
fn ledger(apps: &Apps<'_>) -> BTreeMap<u64, usize> {
    let data = apps.kube.call("ledger", "received/data", None).unwrap();
    let data: Vec<Value> = serde_json::from_str(&data).unwrap();
    let mut counts = BTreeMap::new();
    for number in data.iter().filter_map(Value::as_u64) {
        *counts.entry(number).or_default() += 1;
    }
    counts
}

/// Pods of an instance, ready and not on their way out.
pub(crate) fn instances(apps: &Apps<'_>, name: &str) -> Vec<Value> {
    let selector = format!("trilby.dev/instance={name}");
    live(apps, &selector)
}

fn live(apps: &Apps<'_>, selector: &str) -> Vec<Value> {
    let mut pods = apps.kube.pods(selector).unwrap();
    pods.retain(|pod| {
        let conditions = pod["status"]["conditions"].as_array().into_iter().flatten();
        let ready = |one: &Value| one["type"] == "Ready" && one["status"] == "True";
        pod["metadata"]["deletionTimestamp"].is_null() && conditions.into_iter().any(ready)
    });
    pods
}

/// A `SharedInstance` that a person made, with this spec.
fn instance(apps: &Apps<'_>, name: &str, spec: &Value) {
    let object = json!({
        "apiVersion": "trilby.dev/v1alpha1", "kind": "SharedInstance",
        "metadata": {"name": name}, "spec": spec,
    });
    apps.kube.apply(&object.to_string()).unwrap();
}
