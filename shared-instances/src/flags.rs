//! What the program is told on its command line. What shapes daprd is in its environment, as the
//! injector has it.

use std::path::PathBuf;

use clap::Parser;

use crate::convert::Convert;

/// Runs shared instances of daprd for the workloads that ask for them
#[derive(Parser, Clone, Debug)]
#[command(name = "shared-instances")]
pub struct Flags {
    /// Name of the Configuration with the settings of the control plane
    #[arg(long, default_value = "daprsystem")]
    pub config: String,
    /// Act without being elected
    #[arg(long)]
    pub disable_leader_election: bool,
    /// Tell daprd where the scheduler is
    #[arg(long, default_value_t = true)]
    pub scheduler_enabled: bool,
    /// Look at this namespace only
    #[arg(long, default_value = "")]
    pub watch_namespace: String,
    /// File with the trust anchors
    #[arg(long, default_value = "/var/run/secrets/dapr.io/tls/ca.crt")]
    pub trust_anchors_file: PathBuf,
    /// Path of a kubeconfig
    #[arg(long)]
    pub kubeconfig: Option<PathBuf>,
    /// Something else than to run instances
    #[command(subcommand)]
    pub command: Option<Command>,
    /// Logs, health and metrics
    #[command(flatten)]
    pub process: trilby_runtime::Flags,
}

/// What the program does instead of running instances.
#[derive(clap::Subcommand, Clone, Debug)]
pub enum Command {
    /// Prints the `SharedInstance` for a values file of Dapr Shared's chart.
    Convert(Convert),
}
