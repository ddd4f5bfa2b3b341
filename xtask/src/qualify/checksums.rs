//! Identifies a build by the checksums of its programs and charts.

use std::{collections::BTreeMap, path::Path, process::Command};

use anyhow::Result;
use trilby_packaging::{
    files,
    image::{PROGRAMS, digest},
};
use trilby_test_process::output;
use trilby_test_tools::{Group, Progress, Tools};

use crate::build::{self, Profile};

/// A checksum of the form `sha256:HEX` for each part of a build, by the name of the part.
pub(super) type Checksums = BTreeMap<String, String>;

/// Compiles the release build, and returns the checksums of everything that users install.
pub(super) fn build(workspace: &Path) -> Result<Checksums> {
    build::services(workspace, Profile::Release, Progress)?;
    let etcd = Tools::ensure(workspace, &[Group::Etcd], Progress)?.path("scheduler/etcd");
    let folder = Profile::Release.folder(workspace);
    let programs = PROGRAMS.into_iter().filter(|name| *name != "testapp");
    let programs = programs.map(|name| (name, folder.join(name)));
    let mut checksums = Checksums::new();
    for (name, file) in programs.chain([("etcd", etcd)]) {
        checksums.insert(name.to_owned(), digest(&files::read(&file)?));
    }
    for chart in ["charts/dapr", "charts/dapr-dashboard"] {
        checksums.insert(chart.to_owned(), of_files(workspace, &[chart])?);
    }
    Ok(checksums)
}

/// Returns one checksum for the names and contents of the files that match git's `pathspecs`.
/// Includes uncommitted changes.
pub(super) fn of_files(workspace: &Path, pathspecs: &[impl AsRef<str>]) -> Result<String> {
    let mut git = Command::new("git");
    git.current_dir(workspace);
    git.args(["ls-files", "--cached", "--others", "--exclude-standard"]);
    let names = output(git.args(pathspecs.iter().map(AsRef::as_ref)))?;
    let mut lines = Vec::new();
    for name in names.lines().filter(|name| workspace.join(name).is_file()) {
        let checksum = digest(&files::read(&workspace.join(name))?);
        lines.push(format!("{name} {checksum}\n"));
    }
    lines.sort();
    Ok(digest(lines.concat().as_bytes()))
}
