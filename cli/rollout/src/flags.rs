//! The arguments of `trilby rollout`.

use clap::{Args, Subcommand};
use trilby_cli_support::{KubeconfigFlags, Output};

/// The arguments of `trilby rollout`.
#[derive(Debug, Args)]
pub struct Flags {
    #[command(subcommand)]
    pub(crate) command: Command,
    /// Namespace of the control plane
    #[arg(long, short, global = true, default_value = "dapr-system")]
    pub(crate) namespace: String,
    /// Output format
    #[arg(long, short, global = true, value_enum, default_value_t = Output::Text)]
    pub(crate) output: Output,
    #[command(flatten)]
    pub(crate) cluster: KubeconfigFlags,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Show which workloads a rollout would restart, and which it would skip
    Plan {
        /// Sidecar image to plan for [default: the image of the current rollout]
        #[arg(long)]
        image: Option<String>,
    },
    /// Show the progress of the rollout. Exits with status 1 if it is halted, aborted, paused or has no canary
    Status {
        /// Wait while workloads are restarting or about to restart [default: true on a terminal]
        #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
        wait: Option<bool>,
    },
    /// Stop all further restarts, including those for root certificates that expire
    Pause,
    /// Continue a paused, halted or aborted rollout, or retry the restarts that did not work
    Resume,
    /// Return the updated workloads to the previous image
    Abort,
}
