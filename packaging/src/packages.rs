//! Builds Debian and Ubuntu packages from already compiled binaries.

use crate::command::output;
use crate::progress::Progress;
use crate::{debian, files};
use anyhow::{Context, Result};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Template of the minimal changelog that Debian's tools require. It links to the real changelog in
/// the repository.
const CHANGELOG: &str = "trilby (VERSION) stable; urgency=medium\n\n  \
    * https://github.com/trilby-dev/trilby/blob/main/CHANGELOG.md\n\n \
    -- Trilby <trilby-dev@users.noreply.github.com>  DATE\n";

/// Builds the packages for the binaries `trilby` and `etcd`, using the rules in `packaging/debian`.
/// Writes the packages to `folder` and returns their paths.
///
/// No package contains daprd. Users install it from Dapr's releases, so that its security fixes do
/// not have to wait for a release of Trilby.
///
/// # Errors
/// Fails if a binary has not been built, or if Debian's packaging tools are unavailable or fail.
pub fn write(
    folder: &Path,
    workspace: &Path,
    trilby: &Path,
    etcd: &Path,
    version: &str,
) -> Result<Vec<PathBuf>> {
    debian::ensure(&[("/usr/bin/dh", "debhelper")], Progress)?;
    let build = folder.join("build");
    files::fresh(&build)?;
    for (from, name) in [(trilby, "trilby"), (etcd, "etcd")] {
        fs::copy(from, build.join(name))
            .with_context(|| format!("failed to copy {name}: has it been built?"))?;
    }
    let rules = workspace.join("packaging/debian");
    output(Command::new("cp").arg("--recursive").arg(rules).arg(&build))?;
    let now = output(Command::new("date").arg("--rfc-email"))?;
    let changelog = CHANGELOG
        .replace("VERSION", version)
        .replace("DATE", now.trim());
    files::write(&build.join("debian/changelog"), changelog)?;
    output(
        Command::new("debian/rules")
            .arg("binary")
            .current_dir(&build),
    )?;
    fs::remove_dir_all(build)?;
    let files = fs::read_dir(folder)?.map(|file| Ok(file?.path()));
    let mut packages = files.collect::<Result<Vec<_>>>()?;
    packages.retain(|file| file.extension().is_some_and(|extension| extension == "deb"));
    packages.sort();
    Ok(packages)
}
