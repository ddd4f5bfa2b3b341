//! Cluster selection, port forwarding, output and exit codes that the commands of the CLI share.

mod exit;
mod kubeconfig;
mod output;
mod pods;

pub use exit::{EXIT_ERROR, ignore_closed_pipe};
pub use kubeconfig::{Cluster, KubeconfigFlags, clusters};
pub use output::Output;
pub use pods::{forward_port, is_ready};
