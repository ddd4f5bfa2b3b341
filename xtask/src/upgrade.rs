//! `cargo xtask upgrade`: upgrades a running cluster from the previous release
//! (docs/testing/method.md).

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result};
use clap::Args;
use trilby_cluster::{Cluster, Spec};
use trilby_e2e::PreviousRelease;
use trilby_packaging::image::PROGRAMS;
use trilby_test_process::output;
use trilby_test_tools::{Group, Progress, Tools};

use crate::{
    build::{self, Profile},
    cluster::while_running,
    images::base,
    local::{self, Binaries},
    nextest,
};

/// The commit or tag of the previous release.
const PREVIOUS: &str = "d18fd3509a1be473a0cff589e63f9ab63c814b50";

/// Arguments of `cargo xtask upgrade`.
#[derive(Debug, Args)]
pub(crate) struct Upgrade {
    /// Upgrade to the programs of the dev profile, which compile faster
    #[arg(long)]
    debug: bool,
    /// Keep the local cluster running after the test
    #[arg(long)]
    keep_cluster: bool,
}

/// Builds the previous release, and runs the test on a new cluster.
pub(crate) fn run(workspace: &Path, args: &Upgrade) -> Result<()> {
    let source = export(workspace)?;
    let label = "the previous release";
    build::programs(&source, Profile::Dev, label, &PROGRAMS, Progress)?;
    let profile = if args.debug {
        Profile::Dev
    } else {
        Profile::Release
    };
    while_running(workspace, args.keep_cluster, || {
        let cluster = Cluster::new(workspace)?;
        // A running cluster has the CRDs of this release already.
        cluster.down(Progress)?;
        let mut tests = local::nextest(workspace, "upgrade", profile, Spec::default())?;
        let tools = Tools::ensure(workspace, &[Group::Daprd, Group::Etcd], Progress)?;
        let binaries = Binaries {
            base: base(workspace)?,
            programs: &PROGRAMS,
            folder: Profile::Dev.folder(&source),
            etcd: tools.path("scheduler/etcd"),
        };
        let tag = local::load_programs(&cluster, &binaries)?;
        tests.envs(PreviousRelease { source, tag }.environment());
        nextest::run(workspace, &mut tests, "see the failed test above")
    })
}

/// Extracts the source of the previous release, and returns its directory. The files have the time of
/// their commit, so Cargo reuses an earlier build.
fn export(workspace: &Path) -> Result<PathBuf> {
    let source = workspace.join("target/previous").join(PREVIOUS);
    fs::create_dir_all(&source)?;
    let archive = source.with_file_name("source.tar");
    let mut git = Command::new("git");
    git.current_dir(workspace).args(["archive", PREVIOUS]);
    output(git.arg("--output").arg(&archive))
        .context("failed to read the previous release; run `git fetch --unshallow --tags`")?;
    let mut tar = Command::new("tar");
    tar.current_dir(&source).args(["--extract", "--file"]);
    output(tar.arg(&archive))?;
    Ok(source)
}
