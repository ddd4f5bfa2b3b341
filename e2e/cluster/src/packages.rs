//! Packages for Debian and Ubuntu, of programs that are compiled already.

use crate::command::output;
use crate::debian;
use crate::paths;
use crate::progress::Progress;
use crate::tools::Tools;
use anyhow::{Context, Result};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// What a changelog has to be like; people read the one in the repository.
const CHANGELOG: &str = "trilby (VERSION) stable; urgency=medium\n\n  \
    * https://github.com/trilby-dev/trilby/blob/main/CHANGELOG.md\n\n \
    -- Trilby <trilby-dev@users.noreply.github.com>  DATE\n";

/// Packs `trilby`, which is in the folder `programs`, the etcd of [`crate::Group::Etcd`] and the unmodified daprd as
/// `packaging/debian` of the workspace says. Returns the packages, which are in `folder`.
///
/// # Errors
/// If a program is not built, or this is no Debian.
pub fn write(
    folder: &Path,
    workspace: &Path,
    programs: &Path,
    tools: &Tools,
    version: &str,
) -> Result<Vec<PathBuf>> {
    debian::ensure(&[("/usr/bin/dh", "debhelper")], Progress)?;
    let build = folder.join("build");
    paths::fresh(&build)?;
    let sources = [
        (programs.join("trilby"), "trilby"),
        (tools.path("daprd"), "daprd"),
        (tools.path("scheduler/etcd"), "etcd"),
    ];
    for (from, name) in sources {
        fs::copy(&from, build.join(name)).with_context(|| format!("{name} is not built"))?;
    }
    let rules = workspace.join("packaging/debian");
    output(Command::new("cp").arg("--recursive").arg(rules).arg(&build))?;
    let now = output(Command::new("date").arg("--rfc-email"))?;
    let changelog = CHANGELOG
        .replace("VERSION", version)
        .replace("DATE", now.trim());
    paths::write(&build.join("debian/changelog"), changelog)?;
    output(
        Command::new("debian/rules")
            .arg("binary")
            .current_dir(&build),
    )?;
    fs::remove_dir_all(build)?;
    let files = fs::read_dir(folder)?.map(|file| Ok(file?.path()));
    let mut packages = files.collect::<Result<Vec<_>>>()?;
    packages.retain(|file| file.extension().is_some_and(|it| it == "deb"));
    packages.sort();
    Ok(packages)
}
