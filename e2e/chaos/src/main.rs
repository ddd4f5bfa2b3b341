//! Black-box tests of the scheduler and placement (docs/testing/method.md).
//!
//! ```text
//! Testbed: sentry, schedulers, their store, placement, daprds   (one network namespace each)
//!   Workload: jobs, actor calls, stored counters ---+
//!   faults, or a hostile tenant --------------------+--> History --> check --> Report
//! ```
//!
//! The test runs in its own PID, mount and network namespaces, so it leaves nothing behind.

mod catalog;
mod check;
mod faults;
mod flags;
mod hostile;
mod workload;

use std::process::ExitCode;

use anyhow::Result;
use clap::Parser;
use trilby_testbed::{sandboxed, workload::on_testbed};

use crate::flags::Flags;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<ExitCode> {
    trilby_identity::install_crypto_provider();
    sandboxed(Box::pin(run(&Flags::parse()))).await
}

/// Runs the selected test. Returns true if the test passed.
async fn run(flags: &Flags) -> Result<bool> {
    println!("logs and history: {}", flags.output.display());
    on_testbed(flags.setup(), async |testbed, history| {
        if flags.hostile_tenant {
            hostile::run(flags, testbed, history).await
        } else {
            faults::run(flags, testbed, history).await
        }
    })
    .await
}
