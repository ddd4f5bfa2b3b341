//! Runs the Kubernetes tutorials of the documentation site.

use std::{env, path::Path, process::Command, time::Instant};

use trilby_e2e::{Install, Tutorial, disks};
use trilby_test_process::programs_folder;

use crate::cluster::{
    live_switch::releases::Releases,
    stage::{local_cluster, wait_for_terminations, with_exclusive_empty_cluster, workspace},
};

#[test]
#[ignore = "needs the local cluster"]
fn first_app() {
    with_exclusive_empty_cluster(|install, _| {
        install.down().unwrap();
        run(&read("first-app", install), install);
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn change_model() {
    with_exclusive_empty_cluster(|install, _| {
        install.down().unwrap();
        run(&read("change-model", install), install);
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn migrate_from_dapr() {
    with_exclusive_empty_cluster(|install, apps| {
        let releases = Releases::prepare(install, false);
        releases.remove(apps);
        let daprd = &releases.daprd;
        let chart = format!(
            "{} --set {},dapr_sidecar_injector.image.name={daprd}",
            releases.dapr_chart.display(),
            releases.dapr_image_values().join(","),
        );
        let tutorial = read("migrate-from-dapr", install);
        run(&tutorial.replace("dapr/dapr", &chart).unwrap(), install);
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn local_process() {
    with_exclusive_empty_cluster(|install, _| {
        install.down().unwrap();
        let tutorial = read("local-process", install);
        let redis = tutorial.replace("docker.io/library/redis", "docker.io/local/redis");
        run(&redis.unwrap(), install);
    });
}

/// Reads a tutorial, and makes it install the control plane's images that the local cluster has.
fn read(name: &str, install: &Install<'_>) -> Tutorial {
    let images = install.images;
    let chart = format!(
        "charts/dapr --set global.registry={},global.tag={},dapr_sidecar_injector.image.name={}",
        images.registry, images.tag, images.daprd
    );
    let tutorial = Tutorial::read(install.workspace, name).unwrap();
    tutorial.replace("charts/dapr", &chart).unwrap()
}

fn run(tutorial: &Tutorial, install: &Install<'_>) {
    let workspace = install.workspace;
    disks::provision(install.kube, workspace).unwrap();
    let result = tutorial.run(|bash| use_local_cluster(bash.current_dir(workspace)));
    // The tutorials uninstall the control plane, which the tests that wait for the cluster need.
    // Helm does not wait for the pods. While an old pod holds the name of a new one, the StatefulSet
    // controller backs off, for up to 17 minutes.
    wait_for_terminations(&install.kube.control_plane());
    let restored = install.up();
    result.unwrap_or_else(|error| panic!("{error:#}"));
    restored.unwrap();
}

/// Lets a command find `kubectl`, `helm`, `trilby` and the local cluster.
pub(crate) fn use_local_cluster(command: &mut Command) {
    let tools = [workspace().join(".cache/bin"), programs_folder()];
    let path = env::var_os("PATH").unwrap();
    let path = env::join_paths(tools.into_iter().chain(env::split_paths(&path))).unwrap();
    command.env("PATH", path);
    command.env("KUBECONFIG", local_cluster().kubeconfig());
}

/// Runs a section of a guide in `folder` for the control plane of `install`, after it has replaced
/// the texts that differ in the test.
pub(crate) fn follow_guide(
    install: &Install<'_>,
    folder: &Path,
    (guide, heading): (&str, &str),
    replacements: &[(&str, &str)],
) {
    let section = Tutorial::read_section(install.workspace, guide, heading).unwrap();
    let control_plane = install.kube.control_plane();
    let mut section = section
        .replace("dapr-system", control_plane.namespace())
        .unwrap();
    for (from, to) in replacements {
        section = section.replace(from, to).unwrap();
    }
    let started = Instant::now();
    let result = section.run(|bash| use_local_cluster(bash.current_dir(folder)));
    result.unwrap_or_else(|error| panic!("{heading}: {error:#}"));
    println!("{heading}: {:.0?}", started.elapsed());
}
