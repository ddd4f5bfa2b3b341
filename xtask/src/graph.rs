//! Checks the dependencies between crates, and between the modules of each
//! crate (docs/reference/crates.md).

mod crates;
mod imports;
mod modules;

use std::{fs, path::Path, process::Command};

use anyhow::{Context, Result, ensure};
use trilby_test_process::output;

use crates::Metadata;
use modules::Modules;

/// Checks the workspace's dependency graph. The error lists all violations.
pub(crate) fn check(workspace: &Path) -> Result<()> {
    let mut cargo = Command::new("cargo");
    cargo.current_dir(workspace);
    cargo.args(["metadata", "--format-version=1", "--locked"]);
    // Some crates use tokio only on WebAssembly, for which Trilby is not built.
    cargo.arg("--filter-platform=host-tuple");
    let metadata = output(&mut cargo).context("failed to run cargo metadata")?;
    let metadata: Metadata = serde_json::from_str(&metadata)?;
    let mut violations = metadata.violations();
    for (name, folder) in metadata.folders() {
        let read = |file: &str| fs::read_to_string(folder.join("src").join(file)).ok();
        let modules = Modules::read(&read).with_context(|| format!("failed to parse {name}"))?;
        let cycles = modules.cycles().into_iter();
        violations.extend(cycles.map(|cycle| format!("{name}: import cycle {cycle}")));
    }
    ensure!(
        violations.is_empty(),
        "the dependency graph violates its rules (docs/reference/crates.md):\n  {}",
        violations.join("\n  ")
    );
    Ok(())
}
