//! Command-line flags.

use std::path::PathBuf;

use clap::{Parser, ValueEnum};

use crate::scenarios::Scenario;

/// Run the same scenarios on Dapr's and Trilby's control plane, and compare the outcomes
#[derive(Debug, Parser)]
#[command(name = "parity")]
pub(crate) struct Flags {
    /// Scenarios to run [default: all]
    scenarios: Vec<Scenario>,
    /// Run a short selection of scenarios, and do not compare durations
    #[arg(long, conflicts_with = "scenarios")]
    pub(crate) quick: bool,
    /// Directory of Trilby's sentry, scheduler and placement
    #[arg(long, value_name = "DIR", default_value = "target/release")]
    pub(crate) trilby: PathBuf,
    /// Directory of Dapr's sentry, scheduler and placement
    #[arg(long, value_name = "DIR", default_value = ".cache/bin/original")]
    pub(crate) dapr: PathBuf,
    /// Directory of the daprd and scheduler/etcd binaries
    #[arg(long, value_name = "DIR", default_value = ".cache/bin")]
    pub(crate) tools: PathBuf,
    /// Python interpreter that has the packages of e2e/parity/app/requirements.txt
    #[arg(
        long,
        value_name = "FILE",
        default_value = ".cache/venvs/parity/bin/python"
    )]
    pub(crate) python: PathBuf,
    /// Directory for the logs
    #[arg(long, value_name = "DIR", default_value = "target/parity")]
    pub(crate) output: PathBuf,
}

impl Flags {
    /// Returns the selected scenarios.
    pub(crate) fn scenarios(&self) -> &[Scenario] {
        match &*self.scenarios {
            [] if self.quick => Scenario::QUICK,
            [] => Scenario::value_variants(),
            selected => selected,
        }
    }
}
