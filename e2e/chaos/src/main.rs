//! Black-box tests of the scheduler and placement (docs/testing/fault-testing.md).
//!
//! ```text
//! Testbed: sentry, schedulers, their store, placement, daprds   (one network namespace each)
//!   Workload: jobs, actor calls, stored counters ---+
//!   faults, or a hostile tenant --------------------+--> History --> check --> Report
//! ```
//!
//! With `--scale`, the program runs a benchmark on the same testbed instead (docs/testing/scale.md).
//!
//! The test runs in its own PID, mount and network namespaces, so it leaves nothing behind.

mod catalog;
mod check;
mod direct;
mod faults;
mod flags;
mod history;
mod hostile;
mod scale;
mod workload;

use std::{convert::Infallible, process::ExitCode, time::Duration};

use anyhow::Result;
use clap::Parser;
use tokio::time::sleep;
use trilby_testbed::{Setup, Testbed, sandboxed};

use crate::{
    flags::Flags,
    history::{Event, History},
};

/// Interval at which exited processes are restarted.
const RESTART_INTERVAL: Duration = Duration::from_secs(1);

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<ExitCode> {
    trilby_identity::install_crypto_provider();
    sandboxed(run(&Flags::parse())).await
}

/// Runs the selected test. Returns true if the test passed.
async fn run(flags: &Flags) -> Result<bool> {
    println!("logs and history: {}", flags.output.display());
    if flags.scale.is_selected {
        return scale::run(flags).await;
    }
    on_testbed(flags.setup(), async |testbed, history| {
        if flags.hostile_tenant {
            hostile::run(flags, testbed, history).await
        } else {
            faults::run(flags, testbed, history).await
        }
    })
    .await
}

/// Runs `test` on a new testbed, and saves its history. Meanwhile, serves the apps and restarts the
/// processes that exit.
async fn on_testbed<T>(
    setup: Setup,
    test: impl AsyncFnOnce(&Testbed, &History) -> Result<T>,
) -> Result<T> {
    let history_file = setup.output.join("history.txt");
    let testbed = Testbed::create(setup)?;
    let history = History::new()?;
    let result = tokio::select! {
        Err(error) = supervise(&testbed, &history) => Err(error),
        Err(error) = workload::serve_apps(&history) => Err(error),
        result = test(&testbed, &history) => result,
    };
    history.save(&history_file)?;
    result
}

async fn supervise(testbed: &Testbed, history: &History) -> Result<Infallible> {
    loop {
        sleep(RESTART_INTERVAL).await;
        for node in testbed.restart_exited()? {
            history.announce(Event::Exited { node });
        }
    }
}
