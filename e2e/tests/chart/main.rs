//! The chart: what it renders, what it refuses, and what an API server says to it.

#![allow(clippy::unwrap_used, reason = "a test may fail loudly")]

mod dashboard;
mod dry_run;
mod messages;
mod network_policies;
mod observability;
mod original;
mod renderings;
mod revisions;
mod security;
mod shared;
mod traps;
mod values;
mod webhook_policy;

use std::{
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::Result;
use serde_json::Value;
use trilby_cluster::output;

fn workspace() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// `helm template` as all tests use it, with these words at its end.
fn render(words: &[&str]) -> Result<String> {
    let mut helm = Command::new(workspace().join(".cache/bin/helm"));
    helm.args(["template", "dapr"])
        .arg(workspace().join("charts/dapr"));
    helm.args(["--namespace", "dapr-system", "--kube-version", "1.36.0"]);
    output(helm.args(words))
}

/// The objects that come of these values, given as to `--set`.
fn objects(values: &[&str]) -> Vec<Value> {
    let words: Vec<&str> = values.iter().flat_map(|value| ["--set", value]).collect();
    parsed(&render(&words).unwrap())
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

/// A variable in the environment of a Deployment's first container.
fn variable(objects: &[Value], deployment: &str, name: &str) -> Option<String> {
    let deployment = named(objects, "Deployment", deployment);
    let variables = &deployment["spec"]["template"]["spec"]["containers"][0]["env"];
    let mut variables = variables.as_array()?.iter();
    let variable = variables.find(|variable| variable["name"] == name)?;
    Some(variable["value"].as_str()?.to_owned())
}

/// The workloads of the control plane.
fn workloads(objects: &[Value]) -> Vec<&Value> {
    [
        of_kind(objects, "Deployment"),
        of_kind(objects, "StatefulSet"),
    ]
    .concat()
}
