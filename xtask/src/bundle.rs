//! `cargo xtask bundle`: what `dapr init --slim --from-dir` takes, so that it needs no network.

use std::path::{Path, PathBuf};

use anyhow::Result;
use clap::Args;
use trilby_cluster::{Group, Progress, Tools, bundle};

use crate::build::{self, Profile};

/// Where it goes.
#[derive(Debug, Args)]
pub(crate) struct Bundle {
    /// A folder, which is emptied first
    #[arg(default_value = ".cache/bundle")]
    folder: PathBuf,
}

/// Builds what goes into the bundle, writes it, and says how it is used.
pub(crate) fn run(workspace: &Path, wanted: &Bundle) -> Result<()> {
    let (profile, folder) = (Profile::Release, std::path::absolute(&wanted.folder)?);
    build::programs(workspace, profile, "trilby", &bundle::programs(), Progress)?;
    let tools = Tools::ensure(workspace, &[Group::Daprd, Group::Etcd], Progress)?;
    let programs = profile.folder(workspace);
    Progress.step("write the bundle", || {
        bundle::write(&folder, &programs, &tools)
    })?;
    let folder = folder.display();
    println!("\n  dapr init --slim --from-dir {folder}\n  {folder}/trilby dev --components\n");
    Ok(())
}
