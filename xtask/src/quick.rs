//! Selects the tests of changed crates for `cargo xtask test --quick`.

use std::{collections::BTreeSet, path::Path, process::Command};

use anyhow::{Context, Result};
use serde_json::Value;
use trilby_cluster::output;

/// Package that `--quick` skips, because its tests need a cluster or release binaries.
const WITH_CLUSTER: &str = "trilby-e2e";

/// Returns a command that tests every package that has uncommitted changes. If there are no
/// uncommitted changes, the command tests the packages changed by the last commit.
pub(crate) fn tests(workspace: &Path) -> Result<Option<Command>> {
    let metadata = ["metadata", "--no-deps", "--format-version=1", "--locked"];
    let metadata = output(Command::new("cargo").current_dir(workspace).args(metadata))?;
    let files = changed(workspace)?;
    let metadata = serde_json::from_str(&metadata)?;
    let packages = packages(&metadata, workspace, &files);
    println!("changed crates: {packages:?}");
    let skipped = dependents(&metadata, &packages);
    if !skipped.is_empty() {
        println!(
            "dependent crates not tested: {skipped:?}; run `cargo xtask test --only unit` to test \
             all crates"
        );
    }
    let packages: Vec<_> = packages
        .into_iter()
        .filter(|name| name != WITH_CLUSTER)
        .collect();
    let mut cargo = Command::new("cargo");
    cargo.current_dir(workspace).args(["test", "--locked"]);
    cargo.args(packages.iter().flat_map(|name| ["--package", name]));
    Ok((!packages.is_empty()).then_some(cargo))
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

/// Returns the unchanged packages that directly depend on a changed package. `--quick` does not
/// test these dependents, because building their tests takes minutes.
fn dependents<'m>(metadata: &'m Value, changed: &BTreeSet<String>) -> BTreeSet<&'m str> {
    let is_changed = |package: &Value| {
        package["name"]
            .as_str()
            .is_some_and(|name| changed.contains(name))
    };
    let depends_on_changed = |package: &Value| {
        package["dependencies"]
            .as_array()
            .into_iter()
            .flatten()
            .any(is_changed)
    };
    let packages = metadata["packages"].as_array().into_iter().flatten();
    let others = packages.filter(|package| !is_changed(package) && depends_on_changed(package));
    others
        .filter_map(|package| package["name"].as_str())
        .collect()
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

    #[test]
    fn finds_unchanged_dependents_of_changed_packages() {
        let package = |name, used| json!({"name": name, "dependencies": [{"name": used}]});
        let packages = [
            package("a", "serde"),
            package("b", "a"),
            package("c", "a"),
            package("d", "serde"),
        ];
        let metadata = json!({"packages": packages});
        let changed = ["a", "b"].map(str::to_owned).into();
        assert_eq!(dependents(&metadata, &changed), ["c"].into());
    }
}
