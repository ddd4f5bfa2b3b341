//! `cargo xtask packages`: builds Debian and Ubuntu packages that run `trilby server` and daprd as
//! services.

use std::path::{Path, PathBuf};

use anyhow::Result;
use clap::Args;
use trilby_cluster::{Group, Progress, Tools};
use trilby_packaging::{Binaries, packages};

use crate::build::{self, Profile};

/// Arguments of `cargo xtask packages`.
#[derive(Debug, Args)]
pub(crate) struct Packages {
    /// Output directory. Created if it does not exist
    #[arg(default_value = ".cache/packages")]
    folder: PathBuf,
    #[command(flatten)]
    inputs: Inputs,
}

/// Arguments that select the binaries of the Debian packages and the bundle.
#[derive(Debug, Args)]
pub(crate) struct Inputs {
    /// Require Dapr's official daprd. Without this flag, a daprd with only a few components is used
    /// if the download fails
    #[arg(long)]
    release: bool,
}

// === impl Inputs ===

impl Inputs {
    /// Installs daprd and etcd, and compiles the named workspace binaries.
    pub(crate) fn prepare(&self, workspace: &Path, programs: &[&str]) -> Result<Binaries> {
        if self.release {
            Tools::install_official_daprd(workspace, Progress)?;
        }
        build::programs(workspace, Profile::Release, "trilby", programs, Progress)?;
        let tools = Tools::ensure(workspace, &[Group::Daprd, Group::Etcd], Progress)?;
        Ok(tools.binaries(&Profile::Release.folder(workspace)))
    }
}

/// Builds the binaries, writes the packages, and prints how to install them.
pub(crate) fn run(workspace: &Path, args: &Packages) -> Result<()> {
    let folder = std::path::absolute(&args.folder)?;
    let binaries = args.inputs.prepare(workspace, &["trilby"])?;
    let packages = Progress.step("write the packages", || {
        packages::write(&folder, workspace, &binaries, env!("CARGO_PKG_VERSION"))
    })?;
    println!("\nInstall the packages that each host needs with `apt install`:\n");
    for package in packages {
        println!("  {}", package.display());
    }
    Ok(())
}
