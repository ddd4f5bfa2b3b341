//! `cargo xtask bench` and `compare`: our services and Dapr's own, side by side.

use std::{path::Path, process::Command};

use anyhow::{Context, Result, ensure};
use clap::Args;
use trilby_cluster::{Group, Progress, Tools};

use crate::build::{self, Profile};

/// The options of `cargo xtask bench`.
#[derive(Debug, Args)]
pub(crate) struct Bench {
    /// Measure only these services; `proxy`, `console` and `standalone` are measured only if named alone
    #[arg(long = "service")]
    services: Vec<String>,
    /// Measure only whole workloads through daprd, and any service that is named
    #[arg(long)]
    workloads: bool,
    /// Run a short benchmark, and fail unless it meets the limits in e2e/bench/limits.yaml
    #[arg(long, conflicts_with_all = ["services", "workloads"])]
    check: bool,
    /// Measure the latency of clients during a flood of idle connections
    #[arg(long, conflicts_with_all = ["services", "workloads", "check"])]
    flood: bool,
}

/// Builds the programs and runs the benchmark.
pub(crate) fn run(workspace: &Path, bench: &Bench) -> Result<()> {
    let is_separate = |service: &str| ["proxy", "console", "standalone"].contains(&service);
    let arguments = match &*bench.services {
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

/// Compares what both injectors make of the same pods.
pub(crate) fn compare(workspace: &Path) -> Result<()> {
    start(workspace, &["compare".into()])
}

/// Builds both sides, then starts the program; one of its own has what no other command needs.
fn start(workspace: &Path, arguments: &[String]) -> Result<()> {
    Tools::ensure(
        workspace,
        &[
            Group::Kubernetes,
            Group::Originals,
            Group::SuiteDaprd,
            Group::Etcd,
        ],
        Progress,
    )?;
    build::services(workspace, Profile::Release, Progress)?;
    build::programs(
        workspace,
        Profile::Release,
        "the bench",
        &["bench"],
        Progress,
    )?;
    let mut bench = Command::new(Profile::Release.folder(workspace).join("bench"));
    bench.current_dir(workspace).args(arguments);
    let status = bench.status().context("start the bench")?;
    ensure!(
        status.success(),
        "the bench failed ({status}); what it said is above"
    );
    Ok(())
}
