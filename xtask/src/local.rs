//! Prepares the local cluster for the demo and for the tests.

use std::{
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::Result;
use trilby_cluster::{Cluster, Spec, images};
use trilby_e2e::Images;
use trilby_packaging::{base::Base, image::PROGRAMS};
use trilby_test_tools::{Group, Progress, Tools};

use crate::{
    build::{self, Profile},
    cluster::while_running,
    helpers::{concurrently, run_command},
    images::{REGISTRY, base},
    nextest,
};

/// The contents of Trilby's images.
pub(crate) struct Binaries<'a> {
    pub(crate) base: Base,
    pub(crate) programs: &'a [&'a str],
    /// Directory of the `programs`.
    pub(crate) folder: PathBuf,
    pub(crate) etcd: PathBuf,
}

/// Starts the local cluster as `spec` describes. Builds `programs`, and loads their images into it.
pub(crate) fn prepare(
    workspace: &Path,
    profile: Profile,
    programs: &[&str],
    spec: Spec,
) -> Result<(Cluster, Images)> {
    let cluster = Cluster::new(workspace)?;
    cluster.check()?;
    let base = base(workspace)?;
    let groups = [Group::Kubernetes, Group::Daprd, Group::Etcd];
    let tools = concurrently(
        || {
            let tools = Tools::ensure(workspace, &groups, Progress)?;
            cluster.up(spec, Progress)?;
            Ok(tools)
        },
        || build::programs(workspace, profile, "the services", programs, Progress),
    )?;
    let binaries = Binaries {
        base,
        programs,
        folder: profile.folder(workspace),
        etcd: tools.path("scheduler/etcd"),
    };
    let images = load(&cluster, &tools, &binaries)?;
    Ok((cluster, images))
}

/// Loads the images of `binaries`, daprd and Redis into a running cluster.
pub(crate) fn load(cluster: &Cluster, tools: &Tools, binaries: &Binaries<'_>) -> Result<Images> {
    let daprd = images::daprd(tools)?;
    let names = Images {
        registry: Images::LOCAL_REGISTRY.to_owned(),
        tag: load_programs(cluster, binaries)?,
        daprd: daprd.name.clone(),
    };
    // The tutorials use the sample app under its published name.
    let Binaries {
        base, folder, etcd, ..
    } = binaries;
    let version = env!("CARGO_PKG_VERSION");
    let mut needed = base.program_images(&["testapp"], folder, etcd, REGISTRY, version)?;
    needed.extend([daprd, images::redis()?]);
    cluster.load(&needed, Progress)?;
    Ok(names)
}

/// Loads the images of `binaries` into a running cluster, and returns their tag.
pub(crate) fn load_programs(cluster: &Cluster, binaries: &Binaries<'_>) -> Result<String> {
    let Binaries {
        base,
        programs,
        folder,
        etcd,
    } = binaries;
    let tag = build::tag(folder, programs)?;
    let images = base.program_images(programs, folder, etcd, Images::LOCAL_REGISTRY, &tag)?;
    cluster.load(&images, Progress)?;
    Ok(tag)
}

/// Starts the local cluster with the images of `profile`. Returns the command that runs the tests
/// of `tier`, which is a nextest profile.
pub(crate) fn nextest(
    workspace: &Path,
    tier: &str,
    profile: Profile,
    spec: Spec,
) -> Result<Command> {
    let (cluster, images) = prepare(workspace, profile, &PROGRAMS, spec)?;
    let mut nextest = nextest::command(workspace, tier, profile)?;
    nextest.envs(images.environment());
    nextest.env("KUBECONFIG", cluster.kubeconfig());
    Ok(nextest)
}

/// Runs a test program of the workspace on a new cluster with the release images. Stops the cluster
/// afterward, unless `keep` is true.
pub(crate) fn run_on_new_cluster(
    workspace: &Path,
    program: &str,
    argument: &str,
    keep: bool,
) -> Result<()> {
    build::programs(workspace, Profile::Dev, program, &[program], Progress)?;
    while_running(workspace, keep, || {
        Cluster::new(workspace)?.down(Progress)?;
        let (_, images) = prepare(workspace, Profile::Release, &PROGRAMS, Spec::default())?;
        let mut command = Command::new(Profile::Dev.folder(workspace).join(program));
        command.arg("--workspace").arg(workspace).arg(argument);
        run_command(command.envs(images.environment()), "see the output above")
    })
}
