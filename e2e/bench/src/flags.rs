//! Command-line flags.

use std::{path::PathBuf, time::Duration};

use clap::{Parser, Subcommand};

use crate::{
    large_cluster::{LargeClusterFlags, cli::CliFlags},
    scale,
    service::Service,
};

/// Benchmark Trilby's release binaries against Dapr's, and write .cache/bench/results.json
#[derive(Debug, Parser)]
#[command(name = "bench")]
pub(crate) struct Flags {
    #[command(subcommand)]
    pub(crate) mode: Option<Mode>,
    /// Measure only this service; can be repeated
    #[arg(long = "service")]
    services: Vec<Service>,
    /// Measure only the end-to-end workloads through daprd, and any service selected with --service
    #[arg(long)]
    workloads: bool,
    /// Skip the slowest load tests and shorten the others
    #[arg(long)]
    pub(crate) quick: bool,
    /// Compare the ratios to Dapr with the goals in limits.yaml
    #[arg(long, conflicts_with_all = ["services", "workloads"])]
    pub(crate) goals: bool,
    /// Keep each service idle for this many seconds before reading its memory usage
    #[arg(long, default_value_t = 20, default_value_if("quick", "true", "5"))]
    seconds: u64,
    /// Run each load test of a single service for this many seconds
    #[arg(long, default_value_t = 3,
          value_parser = clap::value_parser!(u64).range(1..))]
    load_seconds: u64,
    /// Start each service this many times to measure its median startup time
    #[arg(long, default_value_t = 7, default_value_if("quick", "true", "1"),
          value_parser = clap::value_parser!(u8).range(1..))]
    pub(crate) starts: u8,
    /// Path to the root of the Trilby repository
    #[arg(long, default_value = concat!(env!("CARGO_MANIFEST_DIR"), "/../.."))]
    pub(crate) workspace: PathBuf,
}

/// Subcommands that run instead of the default benchmarks.
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum Mode {
    /// Compare the responses of Trilby's and Dapr's injectors to the same pods
    Compare,
    /// Compare the deployment models on the running local cluster
    Models,
    /// Compare a state call on a shared instance with one to a sidecar, on the running local cluster
    StateCall,
    /// Compare the CPU time of the proxy with that of `HAProxy`
    Hop,
    /// Run the workloads with delays between the scheduler's replicas and for each `fsync`
    Delays,
    /// Time installations, changes of the deployment model and cold starts on the running local cluster
    Operations,
    /// Restore a PostgreSQL database with workflow state and jobs to ten points in time, and fail
    /// if a workflow stalls
    Recovery,
    /// Measure restarts, backups and a recovery of a scheduler with many jobs
    Scale(scale::Flags),
    /// Compare both control planes in a large cluster, and fail if Trilby misses a goal
    LargeCluster(LargeClusterFlags),
    /// Time `trilby check`, the console and other commands in clusters of several sizes
    Cli(CliFlags),
}

// === impl Flags ===

impl Flags {
    pub(crate) fn idle_time(&self) -> Duration {
        Duration::from_secs(self.seconds)
    }

    /// Returns the services to measure, in report order.
    pub(crate) fn services(&self) -> impl Iterator<Item = Service> {
        let is_selected = |service: &Service| self.selects_all() || self.services.contains(service);
        Service::ALL.into_iter().filter(is_selected)
    }

    /// Returns true if the end-to-end workloads are selected.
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
