//! Installs Debian packages on demand.

use crate::command::output;
use crate::progress::Progress;
use anyhow::{Context, Result};
use std::fs::File;
use std::path::Path;
use std::process::Command;

/// Path of a required file, and the name of the Debian package that provides it.
pub type Requirement = (&'static str, &'static str);

/// A directory that exists wherever apt does. Locking it needs no privileges.
const LOCK: &str = "/var/lib/apt";
/// Makes apt wait for five minutes if another program, such as `unattended-upgrades`, is installing
/// packages.
const WAIT_FOR_DPKG: &str = "--option=DPkg::Lock::Timeout=300";

/// Installs the Debian package for each required file that is missing.
///
/// # Errors
/// Fails if `apt-get` fails, for example on another distribution or without root. The error names
/// the missing packages.
pub fn ensure(required: &[Requirement], progress: Progress) -> Result<()> {
    let missing: Vec<&str> = required
        .iter()
        .filter(|(file, _)| !Path::new(file).exists())
        .map(|(_, package)| *package)
        .collect();
    if missing.is_empty() {
        return Ok(());
    }
    progress.step(&format!("install {}", missing.join(" ")), || {
        install(&missing)
    })
}

fn install(packages: &[&str]) -> Result<()> {
    let hint = || {
        format!(
            "failed to install the packages {}: install them manually, or run as root on Debian \
             or Ubuntu",
            packages.join(" ")
        )
    };
    // Checks and tests run concurrently, and `apt-get update` fails if apt is already running.
    let lock = File::open(LOCK).with_context(hint)?;
    lock.lock().with_context(hint)?;
    output(apt_get().arg("update")).with_context(hint)?;
    let install = ["install", "--yes", "--no-install-recommends"];
    output(apt_get().args(install).args(packages)).with_context(hint)?;
    Ok(())
}

/// Returns an `apt-get` command that installs packages without starting their services. In
/// particular, the containerd service must not start, because the local cluster runs its own
/// containerd.
fn apt_get() -> Command {
    let mut command = Command::new("apt-get");
    command
        .env("DEBIAN_FRONTEND", "noninteractive")
        .env("RUNLEVEL", "1")
        .args(["--quiet", WAIT_FOR_DPKG]);
    command
}
