//! Tests with the programs that users run next to Trilby. `cargo xtask ecosystem` runs them.

mod cert_manager;
mod functions;
mod gateway;
mod gitops;
mod helm;
mod kafka;
mod keda;
mod knative;
mod prometheus;
mod shop;

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use serde_json::Value;
use trilby_cluster::images;
use trilby_e2e::{Apps, Kube};
use trilby_test_process::output;
use trilby_test_tools::{Group, Progress, Tools, module_source};

use crate::cluster::{
    load::while_calling,
    shared::wait_until,
    stage::{local_cluster, workspace},
};

const TIMEOUT: Duration = Duration::from_mins(4);

fn tools(groups: &[Group]) -> Tools {
    Tools::ensure(&workspace(), groups, Progress).unwrap()
}

fn source(pinned_by: &str, module: &str) -> PathBuf {
    module_source(&workspace(), pinned_by, module).unwrap()
}

/// Loads an image of `program` into the cluster, and returns the image's name.
fn load_image(name: &str, program: &Path) -> String {
    // Knative does not look up the digests of images in this registry.
    let name = format!("dev.local/{name}:1");
    let image = images::from_host(&name, program).unwrap();
    local_cluster().load(&[image], Progress).unwrap();
    name
}

/// Applies manifests that name their own namespaces. Some CRDs are too large for client-side apply.
fn apply_anywhere(kube: &Kube, manifests: &str) {
    let args = [
        "apply",
        "--namespace=",
        "--server-side",
        "--force-conflicts",
        "--filename=-",
    ];
    kube.run_with_stdin(&args, manifests).unwrap();
}

/// Returns the contents of all YAML files in these files and folders, as one stream of documents.
fn read_manifests(paths: &[PathBuf]) -> String {
    let files = output(
        std::process::Command::new("find")
            .args(paths)
            .args(["-name", "*.yaml"]),
    )
    .unwrap();
    let mut files: Vec<&str> = files.lines().collect();
    files.sort_unstable();
    let documents: Vec<String> = files
        .iter()
        .map(|file| std::fs::read_to_string(file).unwrap())
        .collect();
    documents.join("\n---\n")
}

/// Returns the number of the app's pods that are not terminating.
fn replicas(apps: &Apps<'_>, app: &str) -> usize {
    let stays = |pod: &&Value| pod["metadata"]["deletionTimestamp"].is_null();
    apps.kube
        .pods(&format!("app={app}"))
        .unwrap()
        .iter()
        .filter(stays)
        .count()
}
