//! The tests of what has changed, for `cargo xtask test --quick`.

use std::{collections::BTreeSet, path::Path, process::Command};

use anyhow::{Context, Result};
use serde_json::Value;
use trilby_cluster::output;

/// Its tests need a cluster, or the programs of a release.
const WITH_CLUSTER: &str = "trilby-e2e";

/// The tests of the packages with files that are not committed; if all are, of those of the last commit.
pub(crate) fn tests(workspace: &Path) -> Result<Option<Command>> {
    let metadata = ["metadata", "--no-deps", "--format-version=1", "--locked"];
    let metadata = output(Command::new("cargo").current_dir(workspace).args(metadata))?;
    let files = changed(workspace)?;
    let metadata = serde_json::from_str(&metadata)?;
    let packages = packages(&metadata, workspace, &files);
    println!("changed: {packages:?}");
    let left_out = dependents(&metadata, &packages);
    if !left_out.is_empty() {
        println!("not tested, though they use these: {left_out:?}; `--only unit` tests all");
    }
    let packages: Vec<_> = packages
        .into_iter()
        .filter(|it| it != WITH_CLUSTER)
        .collect();
    let mut cargo = Command::new("cargo");
    cargo.current_dir(workspace).args(["test", "--locked"]);
    cargo.args(packages.iter().flat_map(|name| ["--package", name]));
    Ok((!packages.is_empty()).then_some(cargo))
}

fn changed(workspace: &Path) -> Result<Vec<String>> {
    let git = |words: &[&str]| {
        let said = output(Command::new("git").current_dir(workspace).args(words));
        let said = said.context("ask git what has changed")?;
        Ok::<_, anyhow::Error>(said.lines().map(str::to_owned).collect::<Vec<_>>())
    };
    let mut files = git(&["diff", "--name-only", "HEAD"])?;
    files.extend(git(&["ls-files", "--others", "--exclude-standard"])?);
    if files.is_empty() {
        files = git(&["diff", "--name-only", "HEAD~1"])?;
    }
    Ok(files)
}

/// The packages that the files are of: of several folders the innermost.
fn packages(metadata: &Value, workspace: &Path, files: &[String]) -> BTreeSet<String> {
    let packages = metadata["packages"].as_array().into_iter().flatten();
    let folders: Vec<(&Path, &str)> = packages
        .filter_map(|package| {
            let manifest = Path::new(package["manifest_path"].as_str()?);
            Some((manifest.parent()?, package["name"].as_str()?))
        })
        .collect();
    let package = |file: &String| {
        let mut above = workspace.join(file);
        let found = std::iter::from_fn(|| above.pop().then(|| above.clone()));
        let mut named = found.filter_map(|at| folders.iter().find(|(folder, _)| *folder == at));
        named.next().map(|(_, name)| (*name).to_owned())
    };
    files.iter().filter_map(package).collect()
}

/// The other packages that name one of these as a dependency. To build their tests too takes minutes.
fn dependents<'m>(metadata: &'m Value, changed: &BTreeSet<String>) -> BTreeSet<&'m str> {
    let is_changed = |it: &Value| it["name"].as_str().is_some_and(|it| changed.contains(it));
    let uses_one = |it: &Value| {
        it["dependencies"]
            .as_array()
            .into_iter()
            .flatten()
            .any(is_changed)
    };
    let packages = metadata["packages"].as_array().into_iter().flatten();
    let others = packages.filter(|it| !is_changed(it) && uses_one(it));
    others.filter_map(|it| it["name"].as_str()).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_file_is_of_the_innermost_package() {
        let package = |name, at| json!({"name": name, "manifest_path": at});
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
    fn what_uses_a_changed_package_and_has_not_changed_is_left_out() {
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
