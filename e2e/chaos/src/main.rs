//! Black-box tests of the scheduler and placement (docs/testing/fault-testing.md).
//!
//! ```text
//! Testbed: sentry, schedulers with etcd, placement, daprds   (one network namespace each)
//!   Workload: jobs, actor calls, a watch on etcd ---+
//!   faults, or a hostile tenant --------------------+--> History --> check --> Report
//! ```
//!
//! The test runs in its own PID, mount and network namespaces, so it leaves nothing behind.

mod catalog;
mod check;
mod faults;
mod flags;
mod history;
mod hostile;
mod http;
mod node;
mod sandbox;
mod testbed;
mod workload;

use std::process::ExitCode;

use anyhow::{Result, bail};
use clap::Parser;
use tokio::signal::unix::{SignalKind, signal};

use crate::{flags::Flags, history::History, testbed::Testbed};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<ExitCode> {
    trilby_identity::install_crypto_provider();
    let flags = Flags::parse();
    sandbox::enter()?;
    // Process 1 of a PID namespace ignores signals for which it has no handler.
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let passed = tokio::select! {
        passed = run(&flags) => passed?,
        _ = interrupt.recv() => bail!("interrupted"),
        _ = terminate.recv() => bail!("terminated"),
    };
    println!("{}", if passed { "PASSED" } else { "FAILED" });
    Ok(ExitCode::from(u8::from(!passed)))
}

/// Runs the selected test and saves its history. Returns true if the test passed.
async fn run(flags: &Flags) -> Result<bool> {
    println!("logs and history: {}", flags.output.display());
    let (testbed, history) = (Testbed::create(flags)?, History::new()?);
    let test = async {
        if flags.hostile_tenant {
            hostile::run(flags, &testbed, &history).await
        } else {
            faults::run(flags, &testbed, &history).await
        }
    };
    let passed = tokio::select! {
        Err(error) = testbed.supervise(&history) => Err(error),
        Err(error) = workload::serve_apps(&history) => Err(error),
        passed = test => passed,
    };
    history.save(&flags.output.join("history.txt"))?;
    passed
}
