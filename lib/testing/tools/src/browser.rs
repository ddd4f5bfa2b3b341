//! Installs a headless browser and browser automation tools for the console's tests.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use trilby_packaging::{
    command::output,
    debian::{self, Requirement},
    progress::Progress,
};

use crate::{Tools, runtimes};

/// The version of oauth2-proxy in the console's guide.
pub const OAUTH2_PROXY_VERSION: &str = "7.15.1";

/// Debian packages for the browser tests. The list includes nginx, because many clusters run nginx
/// in front of web UIs.
const PACKAGES: [Requirement; 2] = [
    ("/usr/bin/chromium", "chromium"),
    ("/usr/sbin/nginx", "nginx"),
];

/// Installs the browser from Debian, and the npm packages that the console's tests need.
///
/// # Errors
/// Fails if Node.js is missing or too old, or if a package cannot be installed.
pub fn ensure(workspace: &Path, progress: Progress) -> Result<()> {
    let mut npm = runtimes::npm()?;
    debian::ensure(&PACKAGES, progress)?;
    let folder = workspace.join("cli/console/tests/browser");
    let modified = |file: &str| folder.join(file).metadata()?.modified();
    // npm writes `node_modules/.package-lock.json` last, so it marks a complete installation.
    let installed = modified("node_modules/.package-lock.json").ok();
    if installed
        >= Some(
            modified("package-lock.json")
                .context("failed to read package-lock.json of the console's tests")?,
        )
    {
        return Ok(());
    }
    progress.step("install npm packages for the console's tests", || {
        npm.current_dir(&folder);
        output(npm.args(["ci", "--ignore-scripts", "--no-audit", "--no-fund"])).map(drop)
    })
}

/// Returns the path of oauth2-proxy. Installs it from conda-forge first if necessary.
///
/// # Errors
/// Fails if micromamba is missing or the package cannot be downloaded.
pub fn oauth2_proxy(workspace: &Path) -> Result<PathBuf> {
    let package = format!("oauth2-proxy={OAUTH2_PROXY_VERSION}");
    Tools::ensure(workspace, &[], Progress)?.conda_program(&package, "oauth2-proxy")
}
