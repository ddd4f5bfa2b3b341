//! `cargo xtask soak`: runs the shop for hours while the local cluster changes
//! (docs/testing/soak.md).

use std::{path::Path, process::Command};

use anyhow::Result;
use clap::Args;
use trilby_cluster::Cluster;
use trilby_packaging::image::PROGRAMS;
use trilby_test_tools::Progress;

use crate::{
    build::{self, Profile},
    cluster::while_running,
    helpers::run_command,
    local,
};

/// Arguments of `cargo xtask soak`.
#[derive(Debug, Args)]
pub(crate) struct Soak {
    /// Duration of the load. In a run shorter than an hour, the scheduler's warm-up counts as growth
    #[arg(long, default_value_t = 120, value_parser = clap::value_parser!(u32).range(1..))]
    minutes: u32,
    /// Keep the local cluster running after the test
    #[arg(long)]
    keep_cluster: bool,
}

/// Runs the soak test on a new cluster. Fails if work is lost or a service leaks resources.
pub(crate) fn run(workspace: &Path, args: &Soak) -> Result<()> {
    build::programs(
        workspace,
        Profile::Dev,
        "the soak test",
        &["soak"],
        Progress,
    )?;
    while_running(workspace, args.keep_cluster, || {
        Cluster::new(workspace)?.down(Progress)?;
        let (_, images) = local::prepare(workspace, Profile::Release, &PROGRAMS, 1)?;
        let mut soak = Command::new(Profile::Dev.folder(workspace).join("soak"));
        soak.arg("--workspace").arg(workspace);
        soak.arg(format!("--minutes={}", args.minutes));
        soak.envs(images.environment());
        run_command(&mut soak, "add --keep-cluster to read the logs of the pods")
    })
}
