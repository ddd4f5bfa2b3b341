//! `trilby`: the command line for people who run Dapr, on Kubernetes or without.
//!
//! ```text
//! clusters of a kubeconfig --> cluster --+
//!                                        +--> Facts --> advisor-core --> Report --> output
//! files ----------------> manifests -----+
//! ```
//!
//! `trilby dev`, `server`, `token`, `join` and `status` are the crate `standalone`.

mod check;
mod cluster;
mod console;
mod flags;
mod manifests;
mod output;

use std::env;
use std::io::{self, ErrorKind, Write};
use std::process::ExitCode;

use anyhow::{Context, Result};
use clap::{CommandFactory, Parser};

use flags::{Command, Flags};

/// What was asked for could not be done.
const FAILED: u8 = 2;

fn main() -> ExitCode {
    // On several machines jobs are in etcds that `trilby server` starts.
    if let Some(error) = standalone::launch(env::args_os().skip(1)) {
        eprintln!("trilby: etcd could not be started: {error}");
        return ExitCode::from(FAILED);
    }
    identity::install_crypto_provider();
    let program = env::args_os().next().unwrap_or_default();
    if let Some(run) = standalone::service_named(program.as_ref()) {
        return run();
    }
    let code = match Flags::parse().command {
        Command::Check(wanted) => check::run(&wanted).map(ExitCode::from),
        Command::Console(wanted) => Ok(console::run(*wanted)),
        Command::Dev(wanted) => standalone::dev::run(*wanted),
        Command::Server(wanted) => standalone::server::run(&wanted),
        Command::Token(wanted) => standalone::server::token(&wanted).map(|()| ExitCode::SUCCESS),
        Command::RevokeTokens(flags) => {
            standalone::server::revoke_tokens(&flags).map(|()| ExitCode::SUCCESS)
        }
        Command::JoinToken(wanted) => {
            standalone::server::join_token(&wanted).map(|()| ExitCode::SUCCESS)
        }
        Command::Join(wanted) => standalone::server::join(&wanted).map(|()| ExitCode::SUCCESS),
        Command::Status(wanted) => standalone::status::run(&wanted),
        Command::Completion { shell } => {
            clap_complete::generate(shell, &mut Flags::command(), "trilby", &mut io::stdout());
            Ok(ExitCode::SUCCESS)
        }
        Command::Man { command } => manual(command.as_deref()).map(ExitCode::from),
    };
    code.unwrap_or_else(|error| {
        // Nobody is left to be told of a closed pipe.
        let _ = writeln!(io::stderr(), "trilby: {}", process::chain(&*error));
        ExitCode::from(FAILED)
    })
}

/// Prints the manual page of the program, or of one of its commands.
fn manual(command: Option<&str>) -> Result<u8> {
    let mut program = Flags::command();
    program.build();
    let page = match command {
        Some(name) => program
            .find_subcommand(name)
            .context("there is no such command")?,
        None => &program,
    };
    ignore_closed_pipe(clap_mangen::Man::new(page.clone()).render(&mut io::stdout()))
}

/// Who reads the output may have seen enough.
fn ignore_closed_pipe(written: io::Result<()>) -> Result<u8> {
    match written {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => Err(error.into()),
        _ => Ok(0),
    }
}
