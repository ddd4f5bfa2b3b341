//! Cluster selection, output and exit codes that the commands of the CLI share.

mod exit;
mod kubeconfig;

pub use exit::{EXIT_ERROR, ignore_closed_pipe};
pub use kubeconfig::{Cluster, KubeconfigFlags, clusters};
