//! Selects the version of daprd that the tests run.

use std::{env, process::Command};

use serde::Deserialize;

/// The environment variable that selects [`DaprdVersion::Patched`] if its value is `1`.
const VARIABLE: &str = "TRILBY_PATCHED_DAPRD";

/// A version of daprd, and of Dapr's integration suite.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DaprdVersion {
    /// The version of the Dapr control plane with which the tests compare Trilby.
    #[default]
    Baseline,
    /// The patch release that the chart injects by default.
    Patched,
}

impl DaprdVersion {
    /// Returns the version that this process's environment selects.
    pub fn selected() -> Self {
        match env::var(VARIABLE).as_deref() {
            Ok("1") => Self::Patched,
            _ => Self::Baseline,
        }
    }

    /// Selects this version for a child process.
    pub fn select_for(self, command: &mut Command) {
        match self {
            Self::Baseline => command.env_remove(VARIABLE),
            Self::Patched => command.env(VARIABLE, "1"),
        };
    }

    /// Returns the version number, without a leading `v`.
    pub fn number(self) -> &'static str {
        match self {
            Self::Baseline => "1.18.2",
            Self::Patched => "1.18.12",
        }
    }

    /// Returns the directory under `lib/testing/tools/pins` that pins this version.
    pub const fn pins(self) -> &'static str {
        match self {
            Self::Baseline => "dapr",
            Self::Patched => "dapr-patched",
        }
    }
}
