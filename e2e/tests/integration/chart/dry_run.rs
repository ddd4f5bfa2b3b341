//! Checks that a real API server accepts the rendered charts.

use std::{collections::HashSet, fs, path::PathBuf};

use trilby_test_tools::ApiServer;

use crate::chart::{dashboard, render, render_file, workspace};

/// Minimum number of values files that the test must find.
const MIN_VALUES_FILES: usize = 20;

/// Minimal CRDs for the third-party resource kinds that the chart renders. Without these CRDs, a
/// dry run would reject objects of those kinds.
const THIRD_PARTY_CRDS: &str = include_str!("kinds-of-others.yaml");
const NAMESPACES: &str = "
{apiVersion: v1, kind: Namespace, metadata: {name: dapr-system}}
---
{apiVersion: v1, kind: Namespace, metadata: {name: shop}}
";

#[test]
#[ignore = "needs Helm and kube-apiserver"]
fn api_server_accepts_every_values_file() {
    let folder = tempfile::tempdir().unwrap();
    let api = ApiServer::start(&workspace(), folder.path()).unwrap();
    api.apply("namespaces", NAMESPACES).unwrap();
    api.apply("kinds-of-others", THIRD_PARTY_CRDS).unwrap();
    for crd in files("charts/dapr/crds") {
        api.apply("definition", &fs::read_to_string(crd).unwrap())
            .unwrap();
    }
    api.await_crds().unwrap();
    let mut submitted = HashSet::new();
    let default = new_documents(&render(&[]).unwrap(), &mut submitted);
    api.dry_run("default", &default).unwrap();
    let values_files = files("charts/tests/accepted");
    assert!(
        values_files.len() >= MIN_VALUES_FILES,
        "found only {} values files",
        values_files.len()
    );
    for values in values_files {
        let manifest = new_documents(&render_file(&values).unwrap(), &mut submitted);
        if manifest.is_empty() {
            continue;
        }
        let applied = api.dry_run("rendered", &manifest);
        let applied = applied.unwrap_or_else(|error| panic!("{}: {error:#}", values.display()));
        println!(
            "{}: {} new objects",
            values.display(),
            applied.lines().count()
        );
    }
    let values = [
        "login.tlsSecret=tls",
        "logs.enabled=true",
        "networkPolicy.enabled=true",
    ];
    let dashboard = dashboard::render(&values).unwrap();
    api.dry_run("dashboard", &dashboard).unwrap();
}

/// Returns the documents of a manifest that are not in `submitted`, and adds them to it. A dry run
/// stores nothing, so submitting the same text again would have the same result.
fn new_documents(manifest: &str, submitted: &mut HashSet<String>) -> String {
    let mut documents: Vec<&str> = manifest.split("\n---\n").collect();
    documents.retain(|document| submitted.insert((*document).to_owned()));
    documents.join("\n---\n")
}

/// Returns the sorted paths of the entries in a folder of the workspace.
fn files(folder: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(workspace().join(folder)).unwrap();
    let mut files: Vec<PathBuf> = entries.map(|entry| entry.unwrap().path()).collect();
    files.sort();
    files
}
