//! Installs Prometheus and `promtool` for the tests of the chart's alerts and dashboards.

use anyhow::Result;
use trilby_packaging::progress::Progress;

use crate::services;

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
    services::install_disabled((SERVER, "prometheus"), progress)
}
