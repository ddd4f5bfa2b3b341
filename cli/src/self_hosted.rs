//! The commands that run a control plane without Kubernetes. They exist only on Linux.

use std::env;
use std::process::ExitCode;

use anyhow::Result;
use clap::Subcommand;
use trilby_cli_support::EXIT_ERROR;
use trilby_standalone::{dev, server};

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run a local control plane for development with the Dapr CLI
    ///
    /// Placement and the scheduler listen on the ports that `dapr run` expects, and accept only
    /// local connections. Press Ctrl-C to stop. Jobs, reminders and workflows resume on the next
    /// start.
    Dev(Box<dev::Flags>),
    /// Run or manage a self-hosted control plane with mTLS
    ///
    /// Without a subcommand, runs the control plane for apps on one or more hosts.
    Server(Box<server::Flags>),
}

// === impl Command ===

impl Command {
    pub(crate) fn run(self) -> Result<ExitCode> {
        match self {
            Self::Dev(flags) => dev::run(*flags),
            Self::Server(flags) => server::run(&flags),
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
