//! Gives the workspace, the chart and the docs the version of the next release.

use std::{fs, path::Path, process::Command};

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use trilby_cluster::output;

/// Where the version stands word for word. Tests elsewhere name versions that must not change.
const PLACES: [&str; 6] = [
    "Cargo.toml",
    "Cargo.lock",
    "charts",
    "crds",
    "docs",
    "README.md",
];
const CHANGELOG: &str = "CHANGELOG.md";

/// Which release.
#[derive(Debug, Args)]
pub(crate) struct Release {
    /// Dapr's version and ours for it, such as 1.18.2-trilby.3
    version: String,
}

/// Replaces the present version everywhere and says what is left to do.
pub(crate) fn run(workspace: &Path, release: &Release) -> Result<()> {
    let (old, new) = (env!("CARGO_PKG_VERSION"), &*release.version);
    ensure!(is_version(new), "{new} is not of the form 1.18.2-trilby.3");
    let heading = format!("## {new}, ");
    let changelog = fs::read_to_string(workspace.join(CHANGELOG)).context("read the changelog")?;
    if !changelog.lines().any(|line| line.starts_with(&heading)) {
        bail!("{CHANGELOG} has no line `{heading}YYYY-MM-DD`: write what people must know first");
    }
    let mut grep = Command::new("git");
    grep.current_dir(workspace).args([
        "grep",
        "--files-with-matches",
        "--fixed-strings",
        old,
        "--",
    ]);
    for file in output(grep.args(PLACES))?.lines() {
        let path = workspace.join(file);
        fs::write(&path, fs::read_to_string(&path)?.replace(old, new))?;
        println!("{file}");
    }
    println!("Now follow \"Releases\" in CONTRIBUTING.md from its second step.");
    Ok(())
}

/// `MAJOR.MINOR.PATCH-trilby.N`: the `dapr` command and the operator read it so.
fn is_version(text: &str) -> bool {
    let Some((dapr, ours)) = text.split_once("-trilby.") else {
        return false;
    };
    let numbers: Vec<_> = dapr
        .split('.')
        .chain([ours])
        .map(str::parse::<u32>)
        .collect();
    numbers.len() == 4 && numbers.iter().all(Result::is_ok)
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_version_names_dapr_s_and_ours() {
        assert!(super::is_version("1.18.2-trilby.10"));
        for wrong in [
            "1.18.2",
            "1.18-trilby.1",
            "1.18.2-trilby.x",
            "v1.18.2-trilby.1",
        ] {
            assert!(!super::is_version(wrong), "{wrong}");
        }
    }
}
