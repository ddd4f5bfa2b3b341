//! `trilby scheduler`: backs up, restores and recovers the scheduler's jobs.
//!
//! Every command can be interrupted at any moment and then be run again.

mod abort;
mod archive;
mod backup;
mod contents;
mod flags;
mod progress;
mod recover;
mod report;
mod restore;
mod scan;
mod target;

use anyhow::{Result, bail};
use trilby_runtime::Signals;

use flags::Command;
pub use flags::Flags;
use report::Report;
use target::Target;

/// Runs a subcommand, and returns the exit code.
///
/// # Errors
/// Fails if the scheduler is unreachable or refuses the command, if a file cannot be read or
/// written, or if the user interrupts the command.
///
/// # Panics
/// Panics if the async runtime cannot be created.
#[tokio::main(flavor = "current_thread")]
pub async fn run(flags: &Flags) -> Result<u8> {
    let target = Target::new(flags).await?;
    let mut signals = Signals::new()?;
    let report = tokio::select! {
        report = execute(flags, &target) => report?,
        // Dropping the command deletes a file that it has not finished.
        () = signals.next() => bail!("interrupted; {}", after_interruption(&flags.command)),
    };
    flags.output.print(&report.json, &report.text)
}

async fn execute(flags: &Flags, target: &Target) -> Result<Report> {
    let output = flags.output;
    match &flags.command {
        Command::Backup(flags) => backup::run(target, flags).await,
        Command::Restore(flags) => restore::run(target, flags, output).await,
        Command::AbortRestore(flags) => abort::run(target, flags, output).await,
        Command::Recover(flags) => recover::run(target, flags, output).await,
        Command::ListBackups => archive::list(target).await,
        Command::Download { name, file } => archive::download(target, name, file.as_deref()).await,
    }
}

fn after_interruption(command: &Command) -> &'static str {
    match command {
        Command::Restore(flags) if !flags.dry_run => restore::HOW_TO_CONTINUE,
        Command::AbortRestore(flags) if !flags.dry_run => "run the command again to finish",
        Command::Recover(flags) if !flags.dry_run => {
            "a recovery that has begun continues in the scheduler; run the command again to check"
        }
        _ => "nothing was changed",
    }
}
