//! The commands that run a control plane without Kubernetes. They exist only on Linux.

use std::env;
use std::process::ExitCode;

use anyhow::Result;
use clap::Subcommand;
use trilby_check::EXIT_ERROR;
use trilby_standalone::{dev, server, status};

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run a local control plane for development with the Dapr CLI
    ///
    /// Placement and the scheduler listen on the ports that `dapr run` expects, and accept only
    /// local connections. Press Ctrl-C to stop. Jobs, reminders and workflows resume on the next
    /// start.
    Dev(Box<dev::Flags>),
    /// Run a self-hosted control plane with mTLS for apps on one or more hosts
    Server(server::Flags),
    /// Create the credentials with which an app's daprd connects to `trilby server`
    Token(Box<server::TokenFlags>),
    /// Revoke an app's existing tokens. Run this on every `trilby server` host
    RevokeTokens(server::RevokeFlags),
    /// Print a single-use token, valid for one day, that lets another host join this one
    JoinToken(server::Flags),
    /// Add this host to an existing control plane, using a token from `join-token`
    ///
    /// Reads the token from standard input, and copies the keys from the other host.
    Join(server::JoinFlags),
    /// Show the status of the local control plane (`trilby dev` or `trilby server`)
    Status(status::Flags),
}

// === impl Command ===

impl Command {
    pub(crate) fn run(self) -> Result<ExitCode> {
        let succeeded = |()| ExitCode::SUCCESS;
        match self {
            Self::Dev(flags) => dev::run(*flags),
            Self::Server(flags) => server::run(&flags),
            Self::Token(flags) => server::token(&flags).map(succeeded),
            Self::RevokeTokens(flags) => server::revoke_tokens(&flags).map(succeeded),
            Self::JoinToken(flags) => server::join_token(&flags).map(succeeded),
            Self::Join(flags) => server::join(&flags).map(succeeded),
            Self::Status(flags) => status::run(&flags),
        }
    }
}

/// Runs another program in place of `trilby`, and returns its exit code. Returns `None` for a
/// normal invocation.
///
/// `trilby server` starts etcd through this binary, and the Debian package links the names of the
/// services to it.
pub(crate) fn run_as_other_program() -> Option<ExitCode> {
    if let Some(error) = trilby_standalone::launch(env::args_os().skip(1)) {
        eprintln!("trilby: failed to start etcd: {error}");
        return Some(ExitCode::from(EXIT_ERROR));
    }
    let program = env::args_os().next().unwrap_or_default();
    trilby_standalone::service_named(program.as_ref()).map(|run| run())
}
