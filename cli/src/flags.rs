//! The command-line arguments of `trilby`.

use clap::{Parser, Subcommand};
use clap_complete::Shell;

/// Diagnose Dapr on Kubernetes, or run a self-hosted Dapr control plane
#[derive(Debug, Parser)]
#[command(name = "trilby", version)]
pub(crate) struct Flags {
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Check a cluster or manifest files for Dapr problems
    ///
    /// Reports each problem with a suggested fix. This command is read-only, uses the credentials
    /// in your kubeconfig. It reads a Secret only to check its keys, if no operator reports on it.
    #[command(after_help = EXIT_CODES)]
    Check(Box<trilby_check::Flags>),
    /// Serve a local web console for Dapr on Kubernetes
    ///
    /// Shows findings, apps, resources, the control plane, certificates and logs, with live
    /// updates. The console uses the credentials in your kubeconfig, and changes no Kubernetes
    /// objects.
    Console(Box<trilby_console::Flags>),
    /// Plan, show or control the rollout of a new sidecar image
    Rollout(trilby_rollout_cli::Flags),
    /// Back up, restore or recover the scheduler's jobs and reminders
    Scheduler(trilby_scheduler_cli::Flags),
    /// Run a local process as an app of the cluster
    ///
    /// Starts the command with the environment variables for the Dapr API. With --app-port, the
    /// process also receives the app's invocations, messages, binding events, jobs and actor calls.
    /// No inbound port is needed. Uses an API key, or port forwarding with your kubeconfig.
    ///
    /// If the app has no pods, or with --replace, the command may restart the app's shared instance
    /// once. The restart makes daprd load the subscriptions, bindings and actor types of the local
    /// process.
    Connect(trilby_connect::ConnectFlags),
    /// Consume an app's calls and events, and print them as lines of JSON
    ///
    /// Each printed event is acknowledged, so no other process of the same app ID receives it.
    Listen(trilby_connect::ListenFlags),
    /// Manage API keys for clients that have no sidecar
    Key(trilby_key_cli::Flags),
    #[cfg(target_os = "linux")]
    #[command(flatten)]
    SelfHosted(crate::self_hosted::Command),
    /// Print a shell completion script
    Completion {
        /// Shell to print the script for. Example: source <(trilby completion bash)
        shell: Shell,
    },
    /// Print a man page
    Man {
        /// Subcommand to print the man page for, such as `server join` [default: `trilby` itself]
        command: Vec<String>,
    },
}

const EXIT_CODES: &str = "Exit codes:
  0  No findings at or above the --fail-on severity
  1  At least one finding at or above the --fail-on severity
  2  A cluster or file could not be read, or the command failed";
