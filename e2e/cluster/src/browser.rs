//! A browser without a window, and what drives it.

use std::{path::Path, process::Command};

use anyhow::{Context, Result};

use crate::{
    command::output,
    debian::{self, Needed},
    progress::Progress,
};

/// nginx is what stands before pages in many clusters.
const PACKAGES: [Needed; 4] = [
    ("/usr/bin/chromium", "chromium"),
    ("/usr/bin/node", "nodejs"),
    ("/usr/bin/npm", "npm"),
    ("/usr/sbin/nginx", "nginx"),
];

/// Brings it from Debian, and the packages that the tests of the console ask for from npm.
///
/// # Errors
/// When one of them can't be had.
pub fn ensure(workspace: &Path, progress: Progress) -> Result<()> {
    debian::ensure(&PACKAGES, progress)?;
    let folder = workspace.join("cli/console/tests/browser");
    let written = |file: &str| folder.join(file).metadata()?.modified();
    // npm writes the first one last.
    let made = written("node_modules/.package-lock.json").ok();
    if made
        >= Some(written("package-lock.json").context("find the packages of the console's tests")?)
    {
        return Ok(());
    }
    progress.step("install the packages of the console's tests", || {
        let mut npm = Command::new("npm");
        npm.current_dir(&folder);
        output(npm.args(["ci", "--ignore-scripts", "--no-audit", "--no-fund"])).map(drop)
    })
}
