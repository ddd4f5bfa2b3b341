//! Selects the tests of changed crates for `cargo xtask test --quick`.

use std::{collections::BTreeSet, path::Path, process::Command};

use anyhow::{Context, Result};
use serde_json::Value;
use trilby_test_process::output;

use crate::{build::Profile, nextest};

/// The packages whose tests start the services, etcd, PostgreSQL or daprd.
const PROCESS_TESTS: [&str; 4] = [
    "trilby-e2e",
    "trilby-placement",
    "trilby-scheduler",
    "trilby-scheduler-file-store",
];

/// The tests of the changed packages.
pub(crate) struct Tests {
    pub(crate) command: Command,
    /// True if the tests start other programs. Building these inside a test would make it time out.
    pub(crate) start_programs: bool,
}

/// Returns the tests of every package that has uncommitted changes. If there are no uncommitted
/// changes, returns the tests of the packages changed by the last commit.
///
/// The command selects tests with a filter. With `--package`, Cargo would choose other features,
/// and compile the dependencies again.
pub(crate) fn tests(workspace: &Path) -> Result<Option<Tests>> {
    let metadata = ["metadata", "--no-deps", "--format-version=1", "--locked"];
    let metadata = output(Command::new("cargo").current_dir(workspace).args(metadata))?;
    let metadata = serde_json::from_str(&metadata)?;
    let packages = packages(&metadata, workspace, &changed(workspace)?);
    println!("changed crates: {packages:?}");
    if packages.is_empty() {
        return Ok(None);
    }
    let mut nextest = nextest::command(workspace, "default", Profile::Dev)?;
    nextest.arg("--no-tests=pass");
    nextest.args(
        packages
            .iter()
            .map(|name| format!("--filterset=package(={name})")),
    );
    Ok(Some(Tests {
        command: nextest,
        start_programs: PROCESS_TESTS.iter().any(|name| packages.contains(*name)),
    }))
}

fn changed(workspace: &Path) -> Result<Vec<String>> {
    let git = |args: &[&str]| {
        let stdout = output(Command::new("git").current_dir(workspace).args(args));
        let stdout = stdout.context("failed to list changed files with git")?;
        Ok::<_, anyhow::Error>(stdout.lines().map(str::to_owned).collect::<Vec<_>>())
    };
    let mut files = git(&["diff", "--name-only", "HEAD"])?;
    files.extend(git(&["ls-files", "--others", "--exclude-standard"])?);
    if files.is_empty() {
        files = git(&["diff", "--name-only", "HEAD~1"])?;
    }
    Ok(files)
}

/// Returns the packages that contain these files. If packages are nested, a file belongs to the
/// innermost package.
fn packages(metadata: &Value, workspace: &Path, files: &[String]) -> BTreeSet<String> {
    let packages = metadata["packages"].as_array().into_iter().flatten();
    let folders: Vec<(&Path, &str)> = packages
        .filter_map(|package| {
            let manifest = Path::new(package["manifest_path"].as_str()?);
            Some((manifest.parent()?, package["name"].as_str()?))
        })
        .collect();
    let package = |file: &String| {
        let mut ancestor = workspace.join(file);
        let found = std::iter::from_fn(|| ancestor.pop().then(|| ancestor.clone()));
        let mut named = found.filter_map(|path| folders.iter().find(|(folder, _)| *folder == path));
        named.next().map(|(_, name)| (*name).to_owned())
    };
    files.iter().filter_map(package).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn file_belongs_to_innermost_package() {
        let package = |name, path| json!({"name": name, "manifest_path": path});
        let metadata = json!({"packages": [
            package("operator", "/w/operator/Cargo.toml"),
            package("operator-core", "/w/operator/core/Cargo.toml"),
            package("lint", "/w/lint/Cargo.toml"),
        ]});
        let files = [
            "operator/core/src/a/b.rs",
            "operator/src/main.rs",
            "README.md",
        ];
        let found = packages(&metadata, Path::new("/w"), &files.map(str::to_owned));
        assert_eq!(
            found,
            ["operator", "operator-core"].map(str::to_owned).into()
        );
    }
}
