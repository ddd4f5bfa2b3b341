//! `cargo xtask soak`: hours of changes and calls on the local cluster, then a table of trends.

use std::{path::Path, time::Duration};

use anyhow::Result;
use clap::Args;
use trilby_cluster::Lock;
use trilby_e2e::{Apps, Install, Kube, soak};

use crate::{build::Profile, demo};

/// How long.
#[derive(Debug, Args)]
pub(crate) struct Soak {
    /// Hours; 0.1 is six minutes
    #[arg(long, default_value_t = 2.0)]
    hours: f64,
}

/// Fails if a service grows or spins, or a call fails.
pub(crate) fn run(workspace: &Path, soak: &Soak) -> Result<()> {
    let time = Duration::try_from_secs_f64(soak.hours * 3600.0)?;
    let _lock = Lock::command()?;
    let (cluster, images) = demo::prepare(workspace, Profile::Release, 1)?;
    let kube = Kube::local(&cluster);
    let install = Install {
        kube: &kube,
        workspace,
        images: &images,
    };
    let image = format!("{}/testapp:{}", images.registry, images.tag);
    soak::run(&install, &Apps { kube: &kube, image }, time)
}
