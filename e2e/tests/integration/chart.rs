//! Tests for the Helm charts: rendered objects, rejected values, and validation by an API server.

mod alerts;
mod autoscalers;
mod compatibility;
mod confinement;
mod dashboard;
mod disruptions;
mod drift;
mod dry_run;
mod effects;
mod injection;
mod job_store;
mod key_policies;
mod known_values;
mod messages;
mod mode_warnings;
mod network_policies;
mod observability;
mod original;
mod privileges;
mod quotas;
mod renderings;
mod revisions;
mod security;
mod shared;
mod sidecar_images;
mod sidecar_version;
mod status_policies;
mod traps;
mod upgrades;
mod values;
mod webhook_policy;

use std::{
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::Result;
use serde_json::Value;
use trilby_test_process::output;
use trilby_test_tools::ApiServer;

/// Values that enable all workloads and their disruption budgets.
const ALL_WORKLOADS: &str = "global.ha.enabled=true,\
    global.sharedInstances.apiKeys=true,\
    global.sidecarRollouts.enabled=true,dapr_sidecar_injector.shutdownDelaySeconds=25,\
    dapr_scheduler.backups.enabled=true";

fn workspace() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

fn helm() -> Command {
    let mut helm = Command::new(workspace().join(".cache/bin/helm"));
    // Helm exits within seconds, so frequent garbage collection only costs time.
    helm.env("GOGC", "400");
    helm
}

/// Runs `helm template` on the control plane chart with these additional arguments.
fn render(args: &[&str]) -> Result<String> {
    let mut helm = helm();
    helm.args(["template", "dapr"])
        .arg(workspace().join("charts/dapr"));
    helm.args(["--namespace", "dapr-system", "--kube-version", "1.36.0"]);
    output(helm.args(args))
}

/// Runs `helm template` on the control plane chart with a values file.
fn render_file(values: &Path) -> Result<String> {
    render(&["--values", values.to_str().unwrap()])
}

/// Installs or upgrades the release `dapr` on an API server, with values in `--set` syntax.
fn upgrade(api: &ApiServer, values: &[&str]) -> Result<String> {
    upgrade_in(api, "dapr-system", values)
}

fn upgrade_in(api: &ApiServer, namespace: &str, values: &[&str]) -> Result<String> {
    let mut helm = helm();
    helm.env("KUBECONFIG", api.kubeconfig());
    helm.args(["upgrade", "--install", "--reset-values", "dapr"]);
    helm.arg(workspace().join("charts/dapr"));
    helm.args(["--namespace", namespace, "--create-namespace"]);
    output(helm.args(values.iter().flat_map(|value| ["--set", value])))
}

/// Returns the objects that the chart renders for these values, given in `--set` syntax.
fn objects(values: &[&str]) -> Vec<Value> {
    let args: Vec<&str> = values.iter().flat_map(|value| ["--set", value]).collect();
    parsed(&render(&args).unwrap())
}

fn parsed(rendered: &str) -> Vec<Value> {
    trilby_config::yaml::documents(rendered).unwrap()
}

fn of_kind<'a>(objects: &'a [Value], kind: &str) -> Vec<&'a Value> {
    let of_kind = |object: &&Value| object["kind"] == kind;
    objects.iter().filter(of_kind).collect()
}

fn named<'a>(objects: &'a [Value], kind: &str, name: &str) -> &'a Value {
    let found = of_kind(objects, kind)
        .into_iter()
        .find(|object| object["metadata"]["name"] == name);
    found.unwrap_or(&Value::Null)
}

/// Returns the value of an environment variable in a Deployment's first container.
fn variable(objects: &[Value], deployment: &str, name: &str) -> Option<String> {
    let deployment = named(objects, "Deployment", deployment);
    let variables = &deployment["spec"]["template"]["spec"]["containers"][0]["env"];
    let mut variables = variables.as_array()?.iter();
    let variable = variables.find(|variable| variable["name"] == name)?;
    Some(variable["value"].as_str()?.to_owned())
}

/// Returns the Deployments and `StatefulSet`s among the objects.
fn workloads(objects: &[Value]) -> Vec<&Value> {
    [
        of_kind(objects, "Deployment"),
        of_kind(objects, "StatefulSet"),
    ]
    .concat()
}
