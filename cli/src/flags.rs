//! The command line.

use clap::{Parser, Subcommand};
use clap_complete::Shell;

/// See what is wrong with Dapr on Kubernetes, and what to do; or run its control plane without
#[derive(Debug, Parser)]
#[command(name = "trilby", version)]
pub(crate) struct Flags {
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Look for mistakes in a cluster, or in files before they are applied
    ///
    /// Reads what your kubeconfig lets you read, and writes nothing. Secrets are never read.
    #[command(after_help = EXIT_CODES)]
    Check(Box<trilby_check::Flags>),
    /// Run Dapr's control plane on this machine, for the dapr command
    ///
    /// Placement and the scheduler answer where `dapr run` looks for them, and for nobody on other machines.
    /// Ends with Ctrl-C; jobs, reminders and workflows go on with the next start.
    Dev(Box<trilby_standalone::dev::Flags>),
    /// Run Dapr's control plane for the apps of this machine and others, with certificates for all
    Server(trilby_standalone::server::Flags),
    /// Write what the daprd of an app needs to get certificates of trilby server
    Token(Box<trilby_standalone::server::TokenFlags>),
    /// Revoke all existing tokens of an app on this host
    RevokeTokens(trilby_standalone::server::RevokeFlags),
    /// Print a single-use token with which another host can join this one within a day
    JoinToken(trilby_standalone::server::Flags),
    /// Take the keys of another machine with trilby server, by its token on standard input
    Join(trilby_standalone::server::JoinFlags),
    /// Say how trilby dev or trilby server is on this machine
    Status(trilby_standalone::status::Flags),
    /// Show the same and more as web pages on this machine
    ///
    /// Apps, resources, control plane, certificates and logs, kept up to date. It reads what your kubeconfig
    /// lets you read, and writes nothing.
    Console(Box<trilby_console::Flags>),
    /// Print the completion script of a shell
    Completion {
        /// For example: source <(trilby completion bash)
        shell: Shell,
    },
    /// Print the manual page
    Man {
        /// That of a command, such as check
        command: Option<String>,
    },
}

const EXIT_CODES: &str = "Exit codes:
  0  nothing was found that --fail-on counts
  1  something was
  2  a cluster or a file could not be read, or the command could not run";
