//! Command-line flags.

use std::path::PathBuf;

use clap::{Parser, ValueEnum};

use crate::{paths::Paths, scenarios::Scenario};

/// Run the same scenarios on Dapr's and Trilby's control plane, and compare the outcomes
#[derive(Debug, Parser)]
#[command(name = "parity")]
pub(crate) struct Flags {
    /// Scenarios to run [default: all]
    scenarios: Vec<Scenario>,
    /// Run a short selection of scenarios, and do not compare durations
    #[arg(long, conflicts_with = "scenarios")]
    pub(crate) quick: bool,
    /// Store Trilby's jobs in PostgreSQL with a synchronous standby, instead of etcd
    #[arg(long)]
    pub(crate) postgres: bool,
    /// Instead of the scenarios, test Trilby with the Patroni in this Python virtual environment
    #[arg(long, value_name = "DIR", conflicts_with_all = ["scenarios", "quick", "postgres"])]
    pub(crate) patroni: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) paths: Paths,
}

impl Flags {
    /// Returns the selected scenarios.
    pub(crate) fn scenarios(&self) -> Vec<Scenario> {
        // The simulated replica of that scenario is a key in etcd.
        let works = |scenario: &Scenario| !(self.postgres && *scenario == Scenario::Churn);
        match &*self.scenarios {
            [] if self.quick => Scenario::QUICK.into(),
            [] => Scenario::value_variants()
                .iter()
                .copied()
                .filter(works)
                .collect(),
            selected => selected.into(),
        }
    }
}
