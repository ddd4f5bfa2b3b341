//! Tests for shared instances. With a shared instance, an app's pods use a common daprd instead of
//! sidecars.

mod actors;
mod app_updates;
mod binding;
mod capacity;
mod deletions;
mod delivery;
mod encryption;
mod exclusive;
mod floods;
mod functions;
mod guard;
mod jobs;
mod models;
mod nodes;
mod obstacles;
mod owners;
mod readiness;
mod relay;
mod replicas;
mod rollout;
mod scaling;
mod tokens;
mod upgrade;
pub(crate) mod workflows;

use std::{collections::BTreeMap, time::Duration};

use serde_json::{Value, json};
use trilby_e2e::{Apps, modes::describe_namespace};
use trilby_test_process::until;

const BROKER: &str = include_str!("../../../manifests/broker.yaml");
/// The `trilby.dev/mode` value for tests that would work with either a shared Deployment or a
/// shared DaemonSet.
pub(crate) const SHARED: Option<&str> = Some("shared-deployment");

/// Starts the message broker and the ledger. The ledger is a test service that records the events
/// that apps receive.
pub(crate) fn broker(apps: &Apps<'_>) {
    broker_with_timeout(apps, "5s");
}

/// Starts the message broker and the ledger. The ledger is a test service that records the events
/// that apps receive. The broker redelivers any event that is not acknowledged within `timeout`.
pub(crate) fn broker_with_timeout(apps: &Apps<'_>, timeout: &str) {
    let manifest = BROKER.replace("${IMAGE}", &apps.image);
    let manifest = manifest.replace("${TIMEOUT}", timeout);
    apps.kube.apply(&manifest).unwrap();
    let args = [
        "wait",
        "--for=condition=Ready",
        "pod/ledger",
        "--timeout=2m",
    ];
    apps.kube.run(&args).unwrap();
}

/// Returns how many times the apps received each event. The key is the event's number. The counts
/// come from the ledger, a test service that records received events.
pub(crate) fn ledger(apps: &Apps<'_>) -> BTreeMap<u64, usize> {
    let data = apps.kube.call("ledger", "received/data", None).unwrap();
    let data: Vec<Value> = serde_json::from_str(&data).unwrap();
    let mut counts = BTreeMap::new();
    for number in data.iter().filter_map(Value::as_u64) {
        *counts.entry(number).or_default() += 1;
    }
    counts
}

/// Returns the pods of a shared instance that are ready and not terminating.
pub(crate) fn instances(apps: &Apps<'_>, name: &str) -> Vec<Value> {
    let selector = format!("trilby.dev/instance={name}");
    live(apps, &selector)
}

/// Returns the pods that match a label selector, are ready and are not terminating.
pub(crate) fn live(apps: &Apps<'_>, selector: &str) -> Vec<Value> {
    let mut pods = apps.kube.pods(selector).unwrap();
    pods.retain(|pod| {
        let conditions = pod["status"]["conditions"].as_array().into_iter().flatten();
        let ready =
            |condition: &Value| condition["type"] == "Ready" && condition["status"] == "True";
        pod["metadata"]["deletionTimestamp"].is_null() && conditions.into_iter().any(ready)
    });
    pods
}

/// Restarts a workload such as `deployment/shop`, and waits until its old pods are gone.
fn restart(apps: &Apps<'_>, workload: &str) {
    apps.kube.run(&["rollout", "restart", workload]).unwrap();
    trilby_e2e::modes::rolled_out(apps, workload).unwrap();
    super::stage::wait_for_terminations(apps.kube);
}

/// Creates a user-managed `SharedInstance` with this spec.
pub(crate) fn instance(apps: &Apps<'_>, name: &str, spec: &Value) {
    let object = json!({
        "apiVersion": "trilby.dev/v1alpha1", "kind": "SharedInstance",
        "metadata": {"name": name}, "spec": spec,
    });
    apps.kube.apply(&object.to_string()).unwrap();
}

/// Creates the Configuration that a `TestApp` names, for tests without the demo apps.
pub(crate) fn empty_configuration(apps: &Apps<'_>) {
    let object = json!({
        "apiVersion": "dapr.io/v1alpha1", "kind": "Configuration",
        "metadata": {"name": "demo"}, "spec": {},
    });
    apps.kube.apply(&object.to_string()).unwrap();
}

/// Merges `spec` into the spec of an object such as `shared/shop`.
pub(crate) fn patch_spec(apps: &Apps<'_>, object: &str, spec: &Value) {
    let patch = json!({"spec": spec}).to_string();
    let args = ["patch", object, "--type=merge", "--patch", &patch];
    apps.kube.run(&args).unwrap();
}

/// Returns the field of an object at a JSON path, or an empty string if the field is absent.
pub(crate) fn field(apps: &Apps<'_>, object: &str, path: &str) -> String {
    let output = format!("--output=jsonpath={{{path}}}");
    apps.kube.run(&["get", object, &output]).unwrap()
}

/// Waits until `condition` is true. After four minutes, panics with the state of the namespace.
pub(crate) fn wait_until(apps: &Apps<'_>, what: &str, mut condition: impl FnMut() -> bool) {
    let result = until(what, Duration::from_mins(4), || {
        Ok(condition().then_some(()))
    });
    result.unwrap_or_else(|error| panic!("{error:#}\n{}", describe_namespace(apps)));
}
