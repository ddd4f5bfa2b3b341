//! `trilby`: the command line for people who run Dapr, on Kubernetes or without.
//!
//! This crate only parses the arguments. The commands are in `trilby-check`, `trilby-console` and
//! `trilby-standalone`.

mod flags;

use std::env;
use std::io::{self, Write};
use std::process::ExitCode;

use anyhow::{Context, Result};
use clap::{CommandFactory, Parser};
use trilby_check::{FAILED, ignore_closed_pipe};

use flags::{Command, Flags};

fn main() -> ExitCode {
    // On several machines jobs are in etcds that `trilby server` starts.
    if let Some(error) = trilby_standalone::launch(env::args_os().skip(1)) {
        eprintln!("trilby: etcd could not be started: {error}");
        return ExitCode::from(FAILED);
    }
    trilby_identity::install_crypto_provider();
    let program = env::args_os().next().unwrap_or_default();
    if let Some(run) = trilby_standalone::service_named(program.as_ref()) {
        return run();
    }
    let code = match Flags::parse().command {
        Command::Check(wanted) => trilby_check::run(&wanted).map(ExitCode::from),
        Command::Console(wanted) => Ok(trilby_console::run(*wanted)),
        Command::Dev(wanted) => trilby_standalone::dev::run(*wanted),
        Command::Server(wanted) => trilby_standalone::server::run(&wanted),
        Command::Token(wanted) => {
            trilby_standalone::server::token(&wanted).map(|()| ExitCode::SUCCESS)
        }
        Command::RevokeTokens(flags) => {
            trilby_standalone::server::revoke_tokens(&flags).map(|()| ExitCode::SUCCESS)
        }
        Command::JoinToken(wanted) => {
            trilby_standalone::server::join_token(&wanted).map(|()| ExitCode::SUCCESS)
        }
        Command::Join(wanted) => {
            trilby_standalone::server::join(&wanted).map(|()| ExitCode::SUCCESS)
        }
        Command::Status(wanted) => trilby_standalone::status::run(&wanted),
        Command::Completion { shell } => {
            clap_complete::generate(shell, &mut Flags::command(), "trilby", &mut io::stdout());
            Ok(ExitCode::SUCCESS)
        }
        Command::Man { command } => manual(command.as_deref()).map(ExitCode::from),
    };
    code.unwrap_or_else(|error| {
        // Nobody is left to be told of a closed pipe.
        let _ = writeln!(io::stderr(), "trilby: {}", trilby_runtime::chain(&*error));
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
