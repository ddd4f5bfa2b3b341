//! `cargo xtask bench` and `cargo xtask compare`: compare Trilby's services with Dapr's.

use std::{path::Path, process::Command};

use anyhow::{Context, Result, ensure};
use clap::Args;
use trilby_test_tools::{Group, Progress, Tools};

use crate::build::{self, Profile};

/// Arguments of `cargo xtask bench`.
#[derive(Debug, Args)]
pub(crate) struct Bench {
    /// Benchmark only this service (repeatable). `proxy`, `console` and `standalone` cannot be
    /// combined with any other service
    #[arg(long = "service")]
    services: Vec<String>,
    /// Benchmark only end-to-end workloads through daprd, plus any service selected with --service
    #[arg(long)]
    workloads: bool,
    /// Run a short benchmark, and fail unless it meets the limits in e2e/bench/limits.yaml
    #[arg(long, conflicts_with_all = ["services", "workloads"])]
    check: bool,
    /// Measure the latency of clients during a flood of idle connections
    #[arg(long, conflicts_with_all = ["services", "workloads", "check"])]
    flood: bool,
    /// Run this measurement of the scheduler with PostgreSQL
    #[arg(long, value_name = "TEST", value_parser = ["workflows", "churn", "recovery"],
          conflicts_with_all = ["services", "workloads", "check", "flood"])]
    postgres: Option<String>,
}

/// Builds the binaries and runs the benchmark.
pub(crate) fn run(workspace: &Path, bench: &Bench) -> Result<()> {
    let is_separate = |service: &str| ["proxy", "console", "standalone"].contains(&service);
    let arguments = match &*bench.services {
        _ if let Some(test) = &bench.postgres => vec!["postgres".into(), test.clone()],
        _ if bench.flood => vec!["flood".into()],
        _ if bench.check => vec!["--quick".into(), "--check".into()],
        [service] if is_separate(service) => vec![service.clone()],
        services => {
            let services = services
                .iter()
                .map(|service| format!("--service={service}"));
            services
                .chain(bench.workloads.then(|| "--workloads".into()))
                .collect()
        }
    };
    start(workspace, &arguments)
}

/// Compares how Trilby's and Dapr's injectors patch the same pods.
pub(crate) fn compare(workspace: &Path) -> Result<()> {
    start(workspace, &["compare".into()])
}

/// Builds Trilby and Dapr, then runs the `bench` binary. `bench` is a separate binary, because it
/// has dependencies that no other xtask command needs.
fn start(workspace: &Path, arguments: &[String]) -> Result<()> {
    Tools::ensure(
        workspace,
        &[
            Group::Kubernetes,
            Group::Originals,
            Group::Daprd,
            Group::SuiteDaprd,
            Group::Etcd,
        ],
        Progress,
    )?;
    build::services(workspace, Profile::Release, Progress)?;
    build::programs(
        workspace,
        Profile::Release,
        "the benchmark",
        &["bench"],
        Progress,
    )?;
    let mut bench = Command::new(Profile::Release.folder(workspace).join("bench"));
    bench.current_dir(workspace).args(arguments);
    let status = bench.status().context("failed to start the benchmark")?;
    ensure!(
        status.success(),
        "the benchmark failed ({status}); see the output above"
    );
    Ok(())
}
