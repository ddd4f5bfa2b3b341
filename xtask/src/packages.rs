//! `cargo xtask packages`: builds Debian and Ubuntu packages that run `trilby server` and sidecars
//! as services.

use std::path::{Path, PathBuf};

use anyhow::Result;
use clap::Args;
use trilby_packaging::packages;
use trilby_test_tools::{Group, Progress, Tools};

use crate::build::{self, Profile};

/// Arguments of `cargo xtask packages`.
#[derive(Debug, Args)]
pub(crate) struct Packages {
    /// Output directory. Created if it does not exist
    #[arg(default_value = ".cache/packages")]
    folder: PathBuf,
}

/// Builds the binaries, writes the packages, and prints how to install them.
pub(crate) fn run(workspace: &Path, args: &Packages) -> Result<()> {
    let packages = write(workspace, &std::path::absolute(&args.folder)?)?;
    println!("\nInstall the packages that each host needs with `apt install`:\n");
    for package in packages {
        println!("  {}", package.display());
    }
    Ok(())
}

/// Builds the binaries, writes the packages to `folder`, and returns their paths.
pub(crate) fn write(workspace: &Path, folder: &Path) -> Result<Vec<PathBuf>> {
    build::programs(workspace, Profile::Release, "trilby", &["trilby"], Progress)?;
    let trilby = Profile::Release.folder(workspace).join("trilby");
    let etcd = Tools::ensure(workspace, &[Group::Etcd], Progress)?.path("scheduler/etcd");
    Progress.step("write the packages", || {
        packages::write(folder, workspace, &trilby, &etcd, env!("CARGO_PKG_VERSION"))
    })
}
