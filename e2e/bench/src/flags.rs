//! The command line.

use std::{path::PathBuf, time::Duration};

use clap::{Parser, Subcommand};

use crate::{flood::Flood, service::Service};

/// Measures our release binaries and Dapr's, and writes .cache/bench/results.json
#[derive(Debug, Parser)]
#[command(name = "bench")]
pub(crate) struct Flags {
    #[command(subcommand)]
    pub(crate) mode: Option<Mode>,
    /// Measure only these services
    #[arg(long = "service")]
    services: Vec<Service>,
    /// Measure only whole workloads through daprd, and any service that is named
    #[arg(long)]
    workloads: bool,
    /// Skip the slowest loads and shorten the others
    #[arg(long)]
    pub(crate) quick: bool,
    /// Fail unless the ratios to Dapr are within the limits in limits.yaml
    #[arg(long, conflicts_with_all = ["services", "workloads"])]
    pub(crate) check: bool,
    /// Set the seconds that each service is idle before its memory is read
    #[arg(long, default_value_t = 20, default_value_if("quick", "true", "5"))]
    seconds: u64,
    /// Set the seconds that each load on a single service lasts
    #[arg(long, default_value_t = 5, default_value_if("quick", "true", "3"),
          value_parser = clap::value_parser!(u64).range(1..))]
    load_seconds: u64,
    /// Set how often each service is started for the median of its start time
    #[arg(long, default_value_t = 7, default_value_if("quick", "true", "1"),
          value_parser = clap::value_parser!(u8).range(1..))]
    pub(crate) starts: u8,
    /// The checkout
    #[arg(long, default_value = concat!(env!("CARGO_MANIFEST_DIR"), "/../.."))]
    pub(crate) workspace: PathBuf,
}

/// What else can be done on the same stage.
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum Mode {
    /// Compare what both injectors make of the same pods
    Compare,
    /// Measure what the proxy of shared instances adds to a call
    Proxy,
    /// Measure `trilby dev` beside the three processes of Dapr that do the same
    Standalone,
    /// Measure the console of a big cluster
    Console,
    /// Measure what silent connections take from honest clients
    Flood(Flood),
}

// === impl Flags ===

impl Flags {
    pub(crate) fn rest(&self) -> Duration {
        Duration::from_secs(self.seconds)
    }

    /// The services to measure, in the order of the report.
    pub(crate) fn services(&self) -> impl Iterator<Item = Service> {
        let is_selected = |service: &Service| self.selects_all() || self.services.contains(service);
        Service::ALL.into_iter().filter(is_selected)
    }

    /// Returns true if whole workloads are measured.
    pub(crate) fn has_workloads(&self) -> bool {
        self.selects_all() || self.workloads
    }

    fn selects_all(&self) -> bool {
        self.services.is_empty() && !self.workloads
    }

    pub(crate) fn load(&self) -> Duration {
        Duration::from_secs(self.load_seconds)
    }
}
