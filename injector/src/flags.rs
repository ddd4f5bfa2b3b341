//! Command-line flags of the injector.

use std::path::PathBuf;

use clap::Parser;

/// Run the mutating admission webhook that injects the Dapr sidecar into annotated pods
#[derive(Clone, Debug, Parser)]
#[command(name = "injector", version)]
pub struct Flags {
    /// Port to serve the webhook on
    #[arg(long, default_value_t = 4000)]
    pub port: u16,
    /// Address to serve the webhook on; listens on all addresses if empty
    #[arg(long, default_value = "")]
    pub listen_address: String,
    /// Configure injected sidecars to connect to the scheduler
    #[arg(long, env, default_value_t = true)]
    pub scheduler_enabled: bool,
    /// Name of the mutating webhook configuration whose CA bundle the injector keeps up to date
    #[arg(long, default_value = "dapr-sidecar-injector")]
    pub webhook_name: String,
    /// Namespace in which to retry refused pods after an outage (empty for all namespaces)
    #[arg(long, default_value = "")]
    pub watch_namespace: String,
    /// Path of a kubeconfig file to use instead of the pod's service account
    #[arg(long)]
    pub kubeconfig: Option<PathBuf>,
    /// Logging, health check and metrics flags.
    #[command(flatten)]
    pub process: trilby_runtime::Flags,
}
