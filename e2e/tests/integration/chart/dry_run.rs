//! Checks that a real API server accepts the rendered charts.

use std::{
    fs,
    path::{Path, PathBuf},
};

use trilby_cluster::ApiServer;

use crate::chart::{dashboard, render, workspace};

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
fn api_server_accepts_every_values_file() {
    let folder = tempfile::tempdir().unwrap();
    let api = ApiServer::start(&workspace(), folder.path()).unwrap();
    api.apply("namespaces", NAMESPACES).unwrap();
    api.apply("kinds-of-others", THIRD_PARTY_CRDS).unwrap();
    for crd in files(&workspace().join("charts/dapr/crds")) {
        api.apply("definition", &fs::read_to_string(crd).unwrap())
            .unwrap();
    }
    api.await_crds().unwrap();
    let values_files = values_files();
    assert!(
        values_files.len() >= MIN_VALUES_FILES,
        "found only {} values files",
        values_files.len()
    );
    for values in values_files {
        let manifest = render(&["--values", values.to_str().unwrap()]).unwrap();
        let applied = api.dry_run("rendered", &manifest);
        let applied = applied.unwrap_or_else(|error| panic!("{}: {error:#}", values.display()));
        println!("{}: {} objects", values.display(), applied.lines().count());
    }
    let values = [
        "login.tlsSecret=tls",
        "logs.enabled=true",
        "networkPolicy.enabled=true",
    ];
    let dashboard = dashboard::render(&values).unwrap();
    api.dry_run("dashboard", &dashboard).unwrap();
}

/// Returns the Helm values files to test. These are the files in `charts/tests/accepted`, plus
/// every values file that has its rendered output in the repository.
fn values_files() -> Vec<PathBuf> {
    let tests = workspace().join("charts/tests");
    let with_rendering = files(&tests)
        .into_iter()
        .filter(|case| case.join("rendered.yaml").exists())
        .map(|case| case.join("values.yaml"));
    with_rendering
        .chain(files(&tests.join("accepted")))
        .collect()
}

fn files(folder: &Path) -> Vec<PathBuf> {
    let mut files: Vec<PathBuf> = fs::read_dir(folder)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .collect();
    files.sort();
    files
}
