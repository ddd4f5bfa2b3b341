//! Manages the rendered chart as a `GitOps` tool does, in a namespace other than the default, while
//! the services run against a real API server.

mod services;

use std::{fs, path::Path, time::Duration};

use anyhow::Result;
use serde_json::{Value, json};
use trilby_test_process::{output, until};
use trilby_test_tools::ApiServer;

use crate::chart::{ALL_WORKLOADS, of_kind, parsed, render, workspace};
use services::Services;

const NAMESPACE: &str = "platform";
const APPLY: &str = "apply --server-side --force-conflicts --field-manager=gitops";
const DIFF: &str = "diff --server-side --force-conflicts --field-manager=gitops";
const DEADLINE: Duration = Duration::from_mins(1);

/// The only field that the guide tells tools to ignore. It is in the Subscription CRD.
const IGNORED: &str = "/spec/conversion/webhook/clientConfig/service/namespace";

/// The objects that the services write, each with a field that is not in the manifests.
const MAINTAINED: [(&str, &str); 5] = [
    ("secret/dapr-trust-bundle", "/data/issuer.key"),
    ("configmap/dapr-trust-bundle", "/data/ca.crt"),
    (
        "mutatingwebhookconfiguration/dapr-sidecar-injector",
        "/webhooks/0/clientConfig/caBundle",
    ),
    (
        "validatingwebhookconfiguration/dapr-resource-validation",
        "/webhooks/0/clientConfig/caBundle",
    ),
    (
        "customresourcedefinition/subscriptions.dapr.io",
        "/spec/conversion/webhook/clientConfig/caBundle",
    ),
];

#[test]
#[ignore = "needs Helm and kube-apiserver"]
fn syncs_cause_no_drift_and_lose_no_maintained_field() {
    let temporary = tempfile::tempdir().unwrap();
    let folder = temporary.path();
    let flags = ["--authorization-mode=RBAC"];
    let api = &ApiServer::start_with_flags(&workspace(), folder, &flags).unwrap();
    let args = [
        "--include-crds",
        "--namespace",
        NAMESPACE,
        "--set",
        ALL_WORKLOADS,
    ];
    let objects = parsed(&render(&args).unwrap());
    let crds = of_kind(&objects, "CustomResourceDefinition");
    kubectl(api, &format!("create namespace {NAMESPACE}")).unwrap();
    send(api, folder, APPLY, &json!(crds)).unwrap();
    api.await_crds().unwrap();
    let manifests = json!(objects);
    send(api, folder, APPLY, &manifests).unwrap();

    let services = Services { api, folder };
    let sentry = services.sentry();
    let _operator = services.operator();
    let _injector = services.injector(&sentry);
    let original = wait_for_maintained_fields(api);
    send(api, folder, DIFF, &with_ignored_field(&objects)).unwrap();

    for sync in ["replace", APPLY] {
        send(api, folder, sync, &manifests).unwrap();
        assert!(wait_for_maintained_fields(api) == original, "{sync}");
    }
}

/// Returns the manifests with the live value in the ignored field, which is how tools ignore it.
fn with_ignored_field(objects: &[Value]) -> Value {
    let guide = fs::read_to_string(workspace().join("docs/guides/gitops.md")).unwrap();
    assert!(guide.contains(IGNORED), "the guide must name {IGNORED}");
    let mut objects = objects.to_vec();
    let mut fields = objects
        .iter_mut()
        .filter_map(|object| object.pointer_mut(IGNORED));
    *fields.next().unwrap() = NAMESPACE.into();
    json!(objects)
}

/// Waits until the services have written all their fields, and returns the values.
fn wait_for_maintained_fields(api: &ApiServer) -> Vec<Value> {
    let names = MAINTAINED.map(|(name, _)| name).join(" ");
    let written = || {
        let live = kubectl(api, &format!("get --output=json {names}"))?;
        let live: Value = serde_json::from_str(&live)?;
        let live = live["items"].as_array().unwrap();
        let is_served_here = |object: &Value| object.pointer(IGNORED) == Some(&json!(NAMESPACE));
        if !live.iter().any(is_served_here) {
            return Ok(None);
        }
        let fields = live.iter().zip(MAINTAINED);
        let fields = fields.map(|(object, (_, field))| object.pointer(field).cloned());
        Ok(fields.collect())
    };
    until("the services have written their fields", DEADLINE, written).unwrap()
}

/// Runs a kubectl command on a list of objects.
fn send(api: &ApiServer, folder: &Path, command: &str, items: &Value) -> Result<String> {
    let file = folder.join("manifests.json");
    let list = json!({"apiVersion": "v1", "kind": "List", "items": items});
    fs::write(&file, list.to_string())?;
    let mut kubectl = api.kubectl();
    output(kubectl.args(command.split(' ')).arg("--filename").arg(file))
}

fn kubectl(api: &ApiServer, command: &str) -> Result<String> {
    let mut kubectl = api.kubectl();
    kubectl.args(["--namespace", NAMESPACE]);
    output(kubectl.args(command.split_whitespace()))
}
