//! Command-line flags of the shared-instances controller. The daprd settings come from environment
//! variables instead, as they do in the injector.

use std::path::PathBuf;

use clap::Parser;

/// Run shared daprd instances for workloads that request them
#[derive(Parser, Clone, Debug)]
#[command(name = "shared-instances")]
pub struct Flags {
    /// Name of the Dapr Configuration that holds the control plane settings
    #[arg(long, default_value = "daprsystem")]
    pub config: String,
    /// Disable leader election and start reconciling immediately
    #[arg(long)]
    pub disable_leader_election: bool,
    /// Configure daprd with the address of the scheduler
    #[arg(long, default_value_t = true)]
    pub scheduler_enabled: bool,
    /// Watch only this namespace; if empty, watch all namespaces
    #[arg(long, default_value = "")]
    pub watch_namespace: String,
    /// Path of the PEM file with the trust anchors (root CA certificates)
    #[arg(long, default_value = "/var/run/secrets/dapr.io/tls/ca.crt")]
    pub trust_anchors_file: PathBuf,
    /// Path of the kubeconfig file
    #[arg(long)]
    pub kubeconfig: Option<PathBuf>,
    /// Logging, health check and metrics flags
    #[command(flatten)]
    pub process: trilby_runtime::Flags,
}
