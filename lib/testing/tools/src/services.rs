//! Installs Debian packages that come with a system service, which the tests do not use.

use std::{path::Path, process::Command};

use anyhow::Result;
use trilby_packaging::{
    command::output,
    debian::{self, Requirement},
    progress::Progress,
};

/// Installs a package if it is missing, and disables the system service of the same name. An
/// existing installation is not changed.
///
/// # Errors
/// Fails if the package cannot be installed, or its service cannot be disabled.
pub fn install_disabled(requirement: Requirement, progress: Progress) -> Result<()> {
    let (file, package) = requirement;
    if Path::new(file).exists() {
        return Ok(());
    }
    debian::ensure(&[requirement], progress)?;
    // The package enables its service, and starts it on hosts that run systemd.
    if Path::new("/run/systemd/system").exists() {
        output(Command::new("systemctl").args(["disable", "--now", package])).map(drop)
    } else {
        output(Command::new("update-rc.d").args([package, "disable"])).map(drop)
    }
}
