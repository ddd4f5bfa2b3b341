//! `cargo xtask bundle`: builds an offline bundle for `dapr init --slim --from-dir`.

use std::path::{Path, PathBuf};

use anyhow::Result;
use clap::Args;
use trilby_packaging::{Binaries, bundle};
use trilby_test_tools::{Group, Progress, Tools};

use crate::{
    build::{self, Profile},
    images,
};

const FEW_COMPONENTS: &str = "The bundle's daprd has only the components of Trilby's tests. \
    Use --release for a daprd with all components.";

/// Arguments of `cargo xtask bundle`.
#[derive(Debug, Args)]
pub(crate) struct Bundle {
    /// Output directory. Its existing contents are deleted
    #[arg(default_value = ".cache/bundle")]
    folder: PathBuf,
    /// Compile daprd with all of its components, instead of those that the tests use
    #[arg(long)]
    release: bool,
}

/// Builds the binaries, writes the bundle, and prints how to use it.
pub(crate) fn run(workspace: &Path, args: &Bundle) -> Result<()> {
    let folder = std::path::absolute(&args.folder)?;
    let base = images::base(workspace)?;
    let programs = bundle::programs();
    build::programs(workspace, Profile::Release, "trilby", &programs, Progress)?;
    let (group, daprd) = if args.release {
        (Group::CompleteDaprd, "complete/daprd")
    } else {
        (Group::Daprd, "daprd")
    };
    let tools = Tools::ensure(workspace, &[group, Group::Etcd], Progress)?;
    let binaries = Binaries {
        daprd: tools.path(daprd),
        ..tools.binaries(&Profile::Release.folder(workspace))
    };
    Progress.step("write the bundle", || {
        bundle::write(&folder, &base, &binaries)
    })?;
    let folder = folder.display();
    println!("\n  dapr init --slim --from-dir {folder}\n  {folder}/trilby dev --components\n");
    if !args.release {
        println!("{FEW_COMPONENTS}");
    }
    Ok(())
}
