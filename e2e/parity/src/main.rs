//! Runs the same scenarios on Dapr's and on Trilby's control plane (docs/testing/method.md).
//!
//! ```text
//! for each scenario, for each control plane:
//!   Run: a testbed, Redis and Python apps --> the apps' journal --> Outcome
//! ```
//!
//! The suite fails if Trilby loses, repeats, refuses or delays more than Dapr.
//!
//! With `--patroni`, the program runs the same app during [failovers of PostgreSQL](patroni) instead.

mod flags;
mod outcome;
mod paths;
mod patroni;
mod run;
mod scenarios;
mod setup;

use std::process::ExitCode;

use anyhow::{Context, Result};
use clap::Parser;
use trilby_test_process::summary;
use trilby_testbed::sandboxed;

use crate::{
    flags::Flags,
    outcome::Outcome,
    run::Run,
    scenarios::Scenario,
    setup::{ControlPlane, setup},
};

const TABLE: &str = "scenarios";

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<ExitCode> {
    let flags = Flags::parse();
    match &flags.patroni {
        Some(environment) => sandboxed(patroni::test(&flags.paths, environment)).await,
        None => sandboxed(compare_all(&flags)).await,
    }
}

/// Prints a Markdown table with one row per scenario. Returns true if no row is worse than Dapr.
async fn compare_all(flags: &Flags) -> Result<bool> {
    summary::table(
        TABLE,
        "| Scenario | Dapr | Trilby | Result |\n|---|---|---|---|",
    );
    let mut worse = 0;
    for scenario in flags.scenarios() {
        let dapr = play(flags, scenario, ControlPlane::Dapr).await?;
        let trilby = play(flags, scenario, ControlPlane::Trilby).await?;
        let mut allowance = scenario.allowance();
        allowance.is_timed &= !flags.quick;
        let is_worse = trilby.is_worse_than(&dapr, allowance);
        let result = if is_worse { "WORSE" } else { "ok" };
        summary::table(
            TABLE,
            format!("| `{scenario}` | {dapr} | {trilby} | {result} |"),
        );
        if is_worse {
            summary::problem(format!("`{scenario}`: Dapr {dapr}; Trilby {trilby}"));
            worse += 1;
        }
    }
    let total = flags.scenarios().len();
    summary::outcome(format!("Worse than Dapr in {worse} of {total} scenarios."));
    Ok(worse == 0)
}

async fn play(flags: &Flags, scenario: Scenario, control_plane: ControlPlane) -> Result<Outcome> {
    let outcome = async {
        let setup = setup(flags, scenario, control_plane);
        let mut run = Run::start(&flags.paths, setup).await?;
        scenario.play(&mut run).await
    };
    outcome.await.with_context(|| {
        let logs = flags.paths.output.display();
        format!("failed to run {scenario} on {control_plane:?}; the logs are in {logs}")
    })
}
