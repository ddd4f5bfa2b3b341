//! `cargo xtask soak`: runs hours of changes and traffic on the local cluster, then prints resource
//! trends.

use std::{path::Path, time::Duration};

use anyhow::Result;
use clap::Args;
use trilby_cluster::Lock;
use trilby_e2e::{Apps, Install, Kube, soak};
use trilby_packaging::image::PROGRAMS;
use trilby_test_tools::Group;

use crate::{build::Profile, local};

/// Arguments of `cargo xtask soak`.
#[derive(Debug, Args)]
pub(crate) struct Soak {
    /// Duration of the test, in hours. Fractions are allowed: 0.1 is six minutes
    #[arg(long, default_value_t = 2.0)]
    hours: f64,
}

/// Runs the soak test. Fails if a service leaks resources or busy-loops, or if a call fails.
pub(crate) fn run(workspace: &Path, soak: &Soak) -> Result<()> {
    let time = Duration::try_from_secs_f64(soak.hours * 3600.0)?;
    let _lock = Lock::command()?;
    let (cluster, images) =
        local::prepare(workspace, Profile::Release, &PROGRAMS, Group::Daprd, 1)?;
    let kube = Kube::local(&cluster);
    let install = Install {
        kube: &kube,
        workspace,
        images: &images,
    };
    let image = format!("{}/testapp:{}", images.registry, images.tag);
    soak::run(&install, &Apps { kube: &kube, image }, time)
}
