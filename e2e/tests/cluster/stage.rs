//! What every test stands on: applications in a namespace of its own, and a control plane.
//!
//! `.config/nextest.toml` says which tests run side by side.

use std::{
    convert::identity,
    fs::File,
    path::{Path, PathBuf},
    process,
    sync::atomic::{AtomicUsize, Ordering::Relaxed},
    time::Duration,
};

use serde_json::Value;
use trilby_cluster::{Cluster, output, until};
use trilby_e2e::{Apps, Images, Install, Kube, disks};

/// Of the namespaces of tests.
const PREFIX: &str = "test-";
/// `cargo test` runs all tests in one process.
static NEXT: AtomicUsize = AtomicUsize::new(0);

pub(crate) fn workspace() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("..")
        .canonicalize()
        .unwrap()
}

pub(crate) fn local_cluster() -> Cluster {
    Cluster::new(&workspace()).unwrap()
}

fn variable(name: &str) -> String {
    std::env::var(name).unwrap_or_else(|_| panic!("{name} is not set: run `cargo xtask test`"))
}

/// For a test that uses the control plane that has no revision, as others do at the same time.
pub(crate) fn stage(test: impl FnOnce(&Install<'_>, &Apps<'_>)) {
    without_apps(|install, apps| {
        start(apps);
        test(install, apps);
    });
}

/// The same with an empty namespace.
pub(crate) fn without_apps(test: impl FnOnce(&Install<'_>, &Apps<'_>)) {
    with_own_namespace(identity, |install, apps| {
        let _lock = share(install);
        apps.namespace().unwrap();
        test(install, apps);
    });
}

/// For a test that changes a control plane, which is installed with these values.
pub(crate) fn with_own_control_plane(values: &[&str], test: impl FnOnce(&Install<'_>, &Apps<'_>)) {
    with_own_namespace(Kube::with_revision, |install, apps| {
        // Definitions and the Services of apps are up to the one without a revision.
        let kube = &Kube::local(&local_cluster());
        let _lock = share(&Install { kube, ..*install });
        install.up_with(values).unwrap();
        start(apps);
        test(install, apps);
        uninstall(&install.kube.control_plane());
    });
}

/// For a test that changes the whole cluster, or replaces the control plane that has no revision.
pub(crate) fn alone(test: impl FnOnce(&Install<'_>, &Apps<'_>)) {
    alone_and_empty(|install, apps| {
        install.up().unwrap();
        start(apps);
        test(install, apps);
    });
}

/// The same without applications, and with whatever is installed.
pub(crate) fn alone_and_empty(test: impl FnOnce(&Install<'_>, &Apps<'_>)) {
    with_own_namespace(identity, |install, apps| {
        let lock = lock_file();
        lock.lock().unwrap();
        remove_others(install.kube);
        // Those of revisions, which have the name of a test's namespace: a gigabyte for each run.
        disks::remove(install.kube, install.workspace, PREFIX).unwrap();
        test(install, apps);
    });
}

/// The namespace stays if the test fails, for a person to look at.
fn with_own_namespace(served: fn(Kube) -> Kube, test: impl FnOnce(&Install<'_>, &Apps<'_>)) {
    let name = format!("{PREFIX}{}-{}", process::id(), NEXT.fetch_add(1, Relaxed));
    println!("namespace {name}");
    let kube = &served(Kube::local(&local_cluster()).in_namespace(&name));
    let images = &Images {
        registry: "docker.io/local".to_owned(),
        tag: variable("TRILBY_TAG"),
        daprd: variable("TRILBY_DAPRD"),
    };
    let image = format!("{}/testapp:{}", images.registry, images.tag);
    let workspace = &workspace();
    let install = Install {
        kube,
        workspace,
        images,
    };
    test(&install, &Apps { kube, image });
    kube.delete_namespace().unwrap();
}

fn lock_file() -> File {
    File::create(workspace().join(".cache/cluster/stage.lock")).unwrap()
}

/// The first of those that run side by side puts right what a test before left differently.
fn share(install: &Install<'_>) -> File {
    let lock = lock_file();
    if lock.try_lock().is_ok() {
        install.up().unwrap();
        lock.unlock().unwrap();
    }
    lock.lock_shared().unwrap();
    lock
}

fn start(apps: &Apps<'_>) {
    apps.up().unwrap_or_else(|error| panic!("{error:#}"));
}

/// A release has objects outside of its namespace, too.
fn uninstall(kube: &Kube) {
    output(&mut kube.helm(&["uninstall", "dapr", "--ignore-not-found"])).unwrap();
    kube.delete_namespace().unwrap();
}

/// What other tests and the demo have left: their sidecars would keep a new authority from starting.
fn remove_others(kube: &Kube) {
    let names = [
        "get",
        "namespaces",
        "--output=jsonpath={.items[*].metadata.name}",
    ];
    let names = kube.run(&names).unwrap();
    let is_left = |name: &&str| name.contains(PREFIX) || *name == "trilby-demo";
    let names: Vec<_> = names.split(' ').filter(is_left).collect();
    for kube in names.iter().map(|it| kube.in_namespace(it)) {
        uninstall(&kube);
    }
    let gone = || {
        let pods = kube.run(&["get", "pods", "--all-namespaces"])?;
        Ok((!names.iter().any(|it| pods.contains(it))).then_some(()))
    };
    until(
        "the pods of other tests are gone",
        Duration::from_mins(2),
        gone,
    )
    .unwrap();
}

/// Waits until no pod is on its way out.
pub(crate) fn settled(apps: &Apps<'_>) {
    let stays = |pod: &Value| pod["metadata"]["deletionTimestamp"].is_null();
    let settled = || Ok(apps.kube.pods("")?.iter().all(stays).then_some(()));
    until("old pods are gone", Duration::from_mins(1), settled).unwrap();
}
