//! Installs Prometheus and `promtool` for the tests of the chart's alerts and dashboards.

use std::{path::Path, process::Command};

use anyhow::Result;
use trilby_packaging::{command::output, debian, progress::Progress};

/// Path of the Prometheus server.
pub const SERVER: &str = "/usr/bin/prometheus";
/// Path of `promtool`. The `prometheus` package contains it or depends on it.
pub const PROMTOOL: &str = "/usr/bin/promtool";

/// Installs Debian's Prometheus if it is missing, and disables the package's system service. An
/// existing installation is not changed.
///
/// # Errors
/// Fails if the package cannot be installed, or its service cannot be disabled.
pub fn ensure(progress: Progress) -> Result<()> {
    if Path::new(SERVER).exists() {
        return Ok(());
    }
    debian::ensure(&[(SERVER, "prometheus")], progress)?;
    // The package enables its service, and starts it on hosts that run systemd.
    if Path::new("/run/systemd/system").exists() {
        output(Command::new("systemctl").args(["disable", "--now", "prometheus"])).map(drop)
    } else {
        output(Command::new("update-rc.d").args(["prometheus", "disable"])).map(drop)
    }
}
