//! `cargo xtask packages`: `trilby server` and daprd as services of Debian and Ubuntu.

use std::path::{Path, PathBuf};

use anyhow::Result;
use clap::Args;
use trilby_cluster::{Group, Progress, Tools, packages};

use crate::build::{self, Profile};

/// Where they go.
#[derive(Debug, Args)]
pub(crate) struct Packages {
    /// A folder, which is made if it is missing
    #[arg(default_value = ".cache/packages")]
    folder: PathBuf,
}

/// Builds what goes into the packages, writes them, and says how they are installed.
pub(crate) fn run(workspace: &Path, wanted: &Packages) -> Result<()> {
    let (profile, folder) = (Profile::Release, std::path::absolute(&wanted.folder)?);
    build::programs(workspace, profile, "trilby", &["trilby"], Progress)?;
    let tools = Tools::ensure(workspace, &[Group::Daprd, Group::Etcd], Progress)?;
    let (programs, version) = (profile.folder(workspace), env!("CARGO_PKG_VERSION"));
    let packages = Progress.step("write the packages", || {
        packages::write(&folder, workspace, &programs, &tools, version)
    })?;
    println!("\nInstall by `apt install` what a machine needs of\n");
    for package in packages {
        println!("  {}", package.display());
    }
    Ok(())
}
