//! `cargo xtask release`: sets the version of the next release in the workspace, chart and docs.

use std::{fs, path::Path, process::Command};

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use trilby_test_process::output;

/// Paths in which the release version is updated. Other paths are excluded, because their tests
/// contain version numbers that must not change. Test results keep the version that was tested.
const VERSIONED_PATHS: [&str; 6] = [
    "Cargo.toml",
    "Cargo.lock",
    "charts",
    "docs",
    ":!docs/testing",
    "README.md",
];
const CHANGELOG: &str = "CHANGELOG.md";

/// Arguments of `cargo xtask release`.
#[derive(Debug, Args)]
pub(crate) struct Release {
    /// New version: the Dapr version plus Trilby's release number, such as 1.18.12-trilby.2
    version: String,
}

/// Replaces the current version in all versioned files and prints the next step.
pub(crate) fn run(workspace: &Path, release: &Release) -> Result<()> {
    let old = env!("CARGO_PKG_VERSION");
    let new = &*release.version;
    ensure!(
        is_version(new),
        "invalid version {new}: expected a version such as 1.18.12-trilby.2"
    );
    let heading = format!("## {new}, ");
    let changelog =
        fs::read_to_string(workspace.join(CHANGELOG)).context("failed to read the changelog")?;
    if !changelog.lines().any(|line| line.starts_with(&heading)) {
        bail!("{CHANGELOG} has no heading `{heading}YYYY-MM-DD`: add the release notes first");
    }
    let mut grep = Command::new("git");
    grep.current_dir(workspace).args([
        "grep",
        "--files-with-matches",
        "--fixed-strings",
        old,
        "--",
    ]);
    for file in output(grep.args(VERSIONED_PATHS))?.lines() {
        let path = workspace.join(file);
        fs::write(&path, fs::read_to_string(&path)?.replace(old, new))?;
        println!("{file}");
    }
    println!("Continue with the rest of step 2 of \"Releases\" in CONTRIBUTING.md.");
    Ok(())
}

/// Returns true if `text` has the form `MAJOR.MINOR.PATCH-trilby.N`. The Dapr CLI and the operator
/// parse versions of this form.
fn is_version(text: &str) -> bool {
    let Some((dapr, release)) = text.split_once("-trilby.") else {
        return false;
    };
    let numbers: Vec<_> = dapr
        .split('.')
        .chain([release])
        .map(str::parse::<u32>)
        .collect();
    numbers.len() == 4 && numbers.iter().all(Result::is_ok)
}

#[cfg(test)]
mod tests {
    #[test]
    fn version_needs_dapr_version_and_release_number() {
        assert!(super::is_version("1.18.12-trilby.10"));
        for wrong in [
            "1.18.2",
            "1.18-trilby.1",
            "1.18.12-trilby.x",
            "v1.18.12-trilby.1",
        ] {
            assert!(!super::is_version(wrong), "{wrong}");
        }
    }
}
