//! `cargo xtask bundle`: builds an offline bundle for `dapr init --slim --from-dir`.

use std::path::{Path, PathBuf};

use anyhow::Result;
use clap::Args;
use trilby_packaging::bundle;
use trilby_test_tools::{Group, Progress, Tools};

use crate::{
    build::{self, Profile},
    images,
};

const OLD_DAPRD: &str = "The bundle contains the daprd of Trilby's tests, which lacks security fixes. \
    Use it only for development.";

/// Arguments of `cargo xtask bundle`.
#[derive(Debug, Args)]
pub(crate) struct Bundle {
    /// Output directory. Its existing contents are deleted
    #[arg(default_value = ".cache/bundle")]
    folder: PathBuf,
    /// Require Dapr's official daprd. Without this flag, a daprd with only a few components is used
    /// if the download fails
    #[arg(long)]
    release: bool,
}

/// Builds the binaries, writes the bundle, and prints how to use it.
pub(crate) fn run(workspace: &Path, args: &Bundle) -> Result<()> {
    let folder = std::path::absolute(&args.folder)?;
    let base = images::base(workspace)?;
    if args.release {
        Tools::install_official_daprd(workspace, Progress)?;
    }
    let programs = bundle::programs();
    build::programs(workspace, Profile::Release, "trilby", &programs, Progress)?;
    let tools = Tools::ensure(workspace, &[Group::Daprd, Group::Etcd], Progress)?;
    let binaries = tools.binaries(&Profile::Release.folder(workspace));
    Progress.step("write the bundle", || {
        bundle::write(&folder, &base, &binaries)
    })?;
    let folder = folder.display();
    println!("\n  dapr init --slim --from-dir {folder}\n  {folder}/trilby dev --components\n");
    println!("{OLD_DAPRD}");
    Ok(())
}
