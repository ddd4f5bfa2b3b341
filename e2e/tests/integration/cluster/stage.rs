//! Test fixtures that give each test a control plane and apps in its own namespace.
//!
//! `.config/nextest.toml` decides which tests run concurrently.

use std::{
    convert::identity,
    fs::File,
    path::{Path, PathBuf},
    process,
    sync::atomic::{AtomicUsize, Ordering::Relaxed},
    time::Duration,
};

use serde_json::Value;
use trilby_cluster::Cluster;
use trilby_e2e::{Apps, Images, Install, Kube, disks};
use trilby_test_process::{output, until};

/// Name prefix of test namespaces.
const PREFIX: &str = "test-";
/// A counter that makes namespace names unique. The process ID alone is not enough, because `cargo
/// test` runs all tests in one process.
static NEXT: AtomicUsize = AtomicUsize::new(0);

pub(crate) fn workspace() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../..")
        .canonicalize()
        .unwrap()
}

pub(crate) fn local_cluster() -> Cluster {
    Cluster::new(&workspace()).unwrap()
}

/// Runs a test with the demo apps and the default control plane, which concurrent tests share.
pub(crate) fn with_apps(test: impl FnOnce(&Install<'_>, &Apps<'_>)) {
    without_apps(|install, apps| {
        start(apps);
        test(install, apps);
    });
}

/// Like [`with_apps`], with only the app `front`.
pub(crate) fn with_front(test: impl FnOnce(&Install<'_>, &Apps<'_>)) {
    without_apps(|install, apps| {
        apps.front().unwrap_or_else(|error| panic!("{error:#}"));
        test(install, apps);
    });
}

/// Like [`with_apps`], with only Redis and the Dapr resources.
pub(crate) fn with_resources(test: impl FnOnce(&Install<'_>, &Apps<'_>)) {
    without_apps(|install, apps| {
        apps.resources().unwrap_or_else(|error| panic!("{error:#}"));
        test(install, apps);
    });
}

/// Like [`with_apps`], but all pods in the namespace get the recommended shutdown delay.
pub(crate) fn with_shutdown_delay(test: impl FnOnce(&Install<'_>, &Apps<'_>)) {
    without_apps(|install, apps| {
        delay_shutdowns(apps);
        start(apps);
        test(install, apps);
    });
}

/// Gives all new pods in the namespace the recommended shutdown delay.
pub(crate) fn delay_shutdowns(apps: &Apps<'_>) {
    let delay = "trilby.dev/shutdown-delay-seconds=25";
    let annotate = ["annotate", "namespace", apps.kube.namespace(), delay];
    apps.kube.run(&annotate).unwrap();
}

/// Runs a test with an empty namespace and the shared default control plane.
pub(crate) fn without_apps(test: impl FnOnce(&Install<'_>, &Apps<'_>)) {
    with_own_namespace(identity, |install, apps| {
        let _lock = lock_control_plane(install);
        apps.namespace().unwrap();
        test(install, apps);
    });
}

/// Runs a test with the demo apps and a dedicated control plane. `values` are the chart values for
/// that control plane. Use this fixture for tests that change or disrupt the control plane.
pub(crate) fn with_own_control_plane(values: &[&str], test: impl FnOnce(&Install<'_>, &Apps<'_>)) {
    with_own_control_plane_only(values, |install, apps| {
        start(apps);
        test(install, apps);
    });
}

/// Like [`with_own_control_plane`], but with an empty namespace instead of the demo apps.
pub(crate) fn with_own_control_plane_only(
    values: &[&str],
    test: impl FnOnce(&Install<'_>, &Apps<'_>),
) {
    with_own_namespace(Kube::with_revision, |install, apps| {
        // The default control plane is still needed, because it manages the CRDs and the apps'
        // Services.
        let kube = &Kube::local(&local_cluster());
        let _lock = lock_control_plane(&Install { kube, ..*install });
        install.up_with(values).unwrap();
        apps.namespace().unwrap();
        test(install, apps);
        uninstall(&install.kube.control_plane());
    });
}

/// Runs a test with the demo apps and exclusive access to the cluster. Use this fixture for tests
/// that change the whole cluster or replace the default control plane.
pub(crate) fn with_exclusive_cluster(test: impl FnOnce(&Install<'_>, &Apps<'_>)) {
    with_exclusive_empty_cluster(|install, apps| {
        install.up().unwrap();
        start(apps);
        test(install, apps);
    });
}

/// Runs a test with exclusive access to the cluster, without installing the control plane or the
/// apps.
pub(crate) fn with_exclusive_empty_cluster(test: impl FnOnce(&Install<'_>, &Apps<'_>)) {
    with_own_namespace(identity, |install, apps| {
        let lock = lock_file();
        lock.lock().unwrap();
        remove_leftover_namespaces(install.kube);
        // Remove the volumes of revisions, which are named after test namespaces and take 1 GB per
        // run.
        disks::remove(install.kube, install.workspace, PREFIX).unwrap();
        test(install, apps);
    });
}

/// Runs a test in its own uniquely named namespace. If the test fails, the namespace is kept for
/// debugging.
fn with_own_namespace(configure: fn(Kube) -> Kube, test: impl FnOnce(&Install<'_>, &Apps<'_>)) {
    let name = format!("{PREFIX}{}-{}", process::id(), NEXT.fetch_add(1, Relaxed));
    println!("namespace {name}");
    let kube = &configure(Kube::local(&local_cluster()).in_namespace(&name));
    let images = &Images::from_environment().unwrap();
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

/// Marks the default control plane as in use by taking a shared file lock. If no other test holds
/// the lock, this function first reinstalls the control plane. The reinstall undoes any changes by
/// earlier tests.
fn lock_control_plane(install: &Install<'_>) -> File {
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

/// Uninstalls the release and deletes its namespace. Deleting only the namespace would leave the
/// release's cluster-scoped objects behind.
fn uninstall(kube: &Kube) {
    output(&mut kube.helm(&["uninstall", "dapr", "--ignore-not-found"])).unwrap();
    kube.delete_namespace().unwrap();
}

/// Deletes the namespaces that other tests and the demo left behind. Sidecars in those namespaces
/// would prevent sentry from generating a new CA.
fn remove_leftover_namespaces(kube: &Kube) {
    let names = [
        "get",
        "namespaces",
        "--output=jsonpath={.items[*].metadata.name}",
    ];
    let names = kube.run(&names).unwrap();
    let is_leftover = |name: &&str| name.contains(PREFIX) || *name == "trilby-demo";
    let names: Vec<_> = names.split(' ').filter(is_leftover).collect();
    for kube in names.iter().map(|name| kube.in_namespace(name)) {
        uninstall(&kube);
    }
    let gone = || {
        let pods = kube.run(&["get", "pods", "--all-namespaces"])?;
        Ok((!names.iter().any(|name| pods.contains(name))).then_some(()))
    };
    until(
        "the pods of other tests are gone",
        Duration::from_mins(2),
        gone,
    )
    .unwrap();
}

/// Waits until no pod in the namespace is terminating. A pod may use its whole grace period, after
/// which the kubelet gets a minute to remove it.
pub(crate) fn wait_for_terminations(kube: &Kube) {
    let grace_period = |pod: &Value| pod["metadata"]["deletionGracePeriodSeconds"].as_u64();
    let longest = kube.pods("").unwrap().iter().filter_map(grace_period).max();
    let timeout = Duration::from_secs(longest.unwrap_or_default()) + Duration::from_mins(1);
    let stays = |pod: &Value| pod["metadata"]["deletionTimestamp"].is_null();
    let none_terminating = || Ok(kube.pods("")?.iter().all(stays).then_some(()));
    if let Err(error) = until("old pods are gone", timeout, none_terminating) {
        panic!("{error:#}\n{}", kube.run(&["get", "pods,events"]).unwrap());
    }
}
