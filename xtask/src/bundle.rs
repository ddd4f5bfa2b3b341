//! `cargo xtask bundle`: builds an offline bundle for `dapr init --slim --from-dir`.

use std::path::{Path, PathBuf};

use anyhow::Result;
use clap::Args;
use trilby_cluster::Progress;
use trilby_packaging::bundle;

use crate::{images, packages::Inputs};

/// Arguments of `cargo xtask bundle`.
#[derive(Debug, Args)]
pub(crate) struct Bundle {
    /// Output directory. Its existing contents are deleted
    #[arg(default_value = ".cache/bundle")]
    folder: PathBuf,
    #[command(flatten)]
    inputs: Inputs,
}

/// Builds the binaries, writes the bundle, and prints how to use it.
pub(crate) fn run(workspace: &Path, args: &Bundle) -> Result<()> {
    let folder = std::path::absolute(&args.folder)?;
    let base = images::base(workspace)?;
    let binaries = args.inputs.prepare(workspace, &bundle::programs())?;
    Progress.step("write the bundle", || {
        bundle::write(&folder, &base, &binaries)
    })?;
    let folder = folder.display();
    println!("\n  dapr init --slim --from-dir {folder}\n  {folder}/trilby dev --components\n");
    Ok(())
}
