//! `cargo xtask soak`: runs the shop for hours while the local cluster changes
//! (docs/testing/method.md).

use std::path::Path;

use anyhow::Result;
use clap::Args;

use crate::local;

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
    let minutes = format!("--minutes={}", args.minutes);
    local::run_on_new_cluster(workspace, "soak", &minutes, args.keep_cluster)
}
