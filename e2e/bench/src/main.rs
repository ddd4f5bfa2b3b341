//! Benchmarks that compare Trilby's control plane with Dapr's in the same run.
//!
//! ```text
//! Stage: etcd, API server, sentry, copies of all binaries   (a temporary folder)
//!   for each Service, for each Implementation: Launch -> Process -> usage, load -> Figures
//! Workloads: each control plane with a real daprd and the test app -> Figures
//! Report: a table, a chart and JSON; with --goals, a comparison with limits.yaml
//!
//! compare: the same stage, both injectors, the pods of compare/cases.yaml -> their differences
//! models: one app in each deployment model, on the local cluster -> two tables and a plot
//! delays: the workloads with a slow network between the schedulers, and slow volumes -> a table
//! operations: installs, changes of model and cold starts, on the local cluster -> a table
//! recovery: Trilby on PostgreSQL, restored to points in time -> the workflows that stall
//! scale: restarts, backups and recovery of a scheduler with a million jobs, on the testbed
//! large-cluster: both charts in a large cluster with simulated sidecars, for `cargo xtask parity`
//! cli: the commands that read a cluster and the pages of the console, in large clusters -> a table
//! ```
//!
//! Each child process is killed when the value that owns it is dropped, so an error or a signal
//! leaves no processes behind.

mod chart;
mod compare;
mod dialer;
mod figures;
mod flags;
mod large_cluster;
mod launch;
mod limits;
mod load;
mod manifests;
mod measure;
mod models;
mod operations;
mod poll;
mod report;
mod scale;
mod service;
mod stage;
mod webhook;
mod workloads;

use std::process::ExitCode;

use anyhow::{Result, bail};
use clap::Parser;
use tokio::signal::unix::{SignalKind, signal};
use trilby_test_process::usage;
use trilby_testbed::sandboxed;

use crate::flags::Mode;

/// Runs the selected benchmarks. Uses a single thread, so that the load generator leaves the other
/// cores to the process under test.
#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<ExitCode> {
    trilby_identity::install_crypto_provider();
    let flags = flags::Flags::parse();
    match &flags.mode {
        Some(Mode::Compare) => interruptible(compare::run(&flags.workspace)).await,
        Some(Mode::Models) => models::run(&flags.workspace).map(|()| ExitCode::SUCCESS),
        Some(Mode::StateCall) => {
            models::run_state_call(&flags.workspace).map(|()| ExitCode::SUCCESS)
        }
        Some(Mode::Hop) => models::hop::run(&flags.workspace).map(|()| ExitCode::SUCCESS),
        Some(Mode::Delays) => sandboxed(report::delays(&flags.workspace)).await,
        Some(Mode::Operations) => operations::run(&flags.workspace).map(|()| ExitCode::SUCCESS),
        Some(Mode::Recovery) => interruptible(workloads::recovery::run(&flags)).await,
        Some(Mode::Scale(args)) => sandboxed(scale::run(args)).await,
        Some(Mode::LargeCluster(args)) => {
            interruptible(large_cluster::run(&flags.workspace, args)).await
        }
        Some(Mode::Cli(args)) => large_cluster::cli::run(&flags.workspace, args).await,
        None => interruptible(report::run(&flags)).await,
    }
}

/// Runs a benchmark, and drops it with its child processes if a signal arrives.
async fn interruptible(benchmark: impl Future<Output = Result<()>>) -> Result<ExitCode> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        result = benchmark => result.map(|()| ExitCode::SUCCESS),
        _ = interrupt.recv() => bail!("interrupted; all child processes were stopped"),
        _ = terminate.recv() => bail!("terminated; all child processes were stopped"),
    }
}
