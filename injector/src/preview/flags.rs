//! The flags of `injector preview`.

use std::path::PathBuf;

/// Preview sidecar injection for a manifest, and show where each setting comes from
#[derive(Clone, Debug, clap::Args)]
pub struct Preview {
    /// Manifest file with pods, workloads or Dapr resources; use - for standard input
    #[arg(short = 'f', long)]
    pub(super) filename: PathBuf,
    /// Namespace for objects that do not specify one
    #[arg(short, long, default_value = "default")]
    pub(super) namespace: String,
    /// Path of the kubeconfig file used to read namespaces and injector settings from the cluster
    #[arg(long)]
    pub(super) kubeconfig: Option<PathBuf>,
    /// Do not connect to a cluster
    #[arg(long)]
    pub(super) offline: bool,
}
