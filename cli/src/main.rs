//! `trilby`: the command-line tool for operating Dapr on Kubernetes or on self-hosted servers.
//!
//! This crate only parses the arguments. The commands are in `trilby-check`, `trilby-connect`,
//! `trilby-console`, `trilby-key-cli`, `trilby-rollout-cli`, `trilby-scheduler-cli` and
//! `trilby-standalone`.

mod flags;
#[cfg(target_os = "linux")]
mod self_hosted;

use std::io::{self, Write};
use std::process::ExitCode;

use anyhow::{Context, Result};
use clap::{CommandFactory, Parser};
use trilby_cli_support::{EXIT_ERROR, ignore_closed_pipe};

use flags::{Command, Flags};

fn main() -> ExitCode {
    trilby_identity::install_crypto_provider();
    #[cfg(target_os = "linux")]
    if let Some(code) = self_hosted::run_as_other_program() {
        return code;
    }
    let code = match Flags::parse().command {
        Command::Check(flags) => trilby_check::run(&flags).map(ExitCode::from),
        Command::Console(flags) => Ok(trilby_console::run(*flags)),
        Command::Rollout(flags) => trilby_rollout_cli::run(&flags).map(ExitCode::from),
        Command::Scheduler(flags) => trilby_scheduler_cli::run(&flags).map(ExitCode::from),
        Command::Connect(flags) => trilby_connect::connect(&flags).map(ExitCode::from),
        Command::Listen(flags) => trilby_connect::listen(&flags).map(ExitCode::from),
        Command::Key(flags) => trilby_key_cli::run(&flags).map(ExitCode::from),
        #[cfg(target_os = "linux")]
        Command::SelfHosted(command) => command.run(),
        Command::Completion { shell } => {
            clap_complete::generate(shell, &mut Flags::command(), "trilby", &mut io::stdout());
            Ok(ExitCode::SUCCESS)
        }
        Command::Man { command } => manual(&command).map(ExitCode::from),
    };
    code.unwrap_or_else(|error| {
        // Ignore a failed write to standard error, because there is nowhere left to report it.
        let _ = writeln!(io::stderr(), "trilby: {}", trilby_runtime::chain(&*error));
        ExitCode::from(EXIT_ERROR)
    })
}

/// Prints the man page of `trilby` or of one of its subcommands.
fn manual(command: &[String]) -> Result<u8> {
    let mut program = Flags::command();
    program.build();
    let mut page = &program;
    for name in command {
        page = page.find_subcommand(name).with_context(|| {
            format!("failed to find the command {name}; `trilby help` lists the commands")
        })?;
    }
    ignore_closed_pipe(clap_mangen::Man::new(page.clone()).render(&mut io::stdout()))
}
