//! Benchmarks that compare Trilby's control plane with Dapr's in the same run.
//!
//! ```text
//! Stage: etcd, API server, sentry, copies of all binaries   (a temporary folder)
//!   for each Service, for each Implementation: Launch -> Process -> usage, load -> Figures
//! Workloads: each control plane with a real daprd and the test app -> Figures
//! Report: a table, a chart and JSON; with --check, a comparison with limits.yaml
//!
//! compare: the same stage, both injectors, the pods of compare/cases.yaml -> their differences
//! recovery: Trilby on PostgreSQL, restored to points in time -> the workflows that stall
//! large-cluster: both charts in a large cluster with simulated sidecars, for `cargo xtask parity`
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
mod poll;
mod report;
mod service;
mod stage;
mod webhook;
mod workloads;

use anyhow::{Result, bail};
use clap::Parser;
use tokio::signal::unix::{SignalKind, signal};
use trilby_test_process::{Process, usage};

/// Runs the selected benchmarks. Uses a single thread, so that the load generator leaves the other
/// cores to the process under test.
#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    trilby_identity::install_crypto_provider();
    let flags = flags::Flags::parse();
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        result = run(&flags) => result,
        _ = interrupt.recv() => bail!("interrupted; all child processes were stopped"),
        _ = terminate.recv() => bail!("terminated; all child processes were stopped"),
    }
}

async fn run(flags: &flags::Flags) -> Result<()> {
    match &flags.mode {
        Some(flags::Mode::Compare) => compare::run(&flags.workspace).await,
        Some(flags::Mode::Recovery) => workloads::recovery::run(flags).await,
        Some(flags::Mode::LargeCluster(args)) => large_cluster::run(&flags.workspace, args).await,
        None => report::run(flags).await,
    }
}
