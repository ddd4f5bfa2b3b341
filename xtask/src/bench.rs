//! `cargo xtask bench` and `compare`: our services and Dapr's own, side by side.

use std::{path::Path, process::Command};

use anyhow::{Context, Result, ensure};
use clap::Args;
use cluster::{Group, Progress, Tools};

use crate::build::{self, Profile};

/// How long to look, and at what.
#[derive(Debug, Args)]
pub(crate) struct Bench {
    /// How many seconds each service rests before its memory is read, or each load of workflows lasts
    #[arg(long, default_value_t = 20)]
    seconds: u64,
    /// Only these services; all if none is named. `proxy` and `console` are measured alone, for Dapr has
    /// none, and `standalone` too: `trilby dev` beside the three processes of Dapr that do the same
    #[arg(long = "service")]
    services: Vec<String>,
    /// Measure instead what silent connections to each port take from honest clients
    #[arg(long)]
    flood: bool,
    /// Measure whole workflows through daprd instead
    #[arg(long, conflicts_with = "flood")]
    workflows: bool,
}

/// Measures.
pub(crate) fn run(workspace: &Path, bench: &Bench) -> Result<()> {
    if bench.flood {
        return start(workspace, &["flood".into()]);
    }
    if bench.workflows {
        let seconds = format!("--load-seconds={}", bench.seconds);
        return start(workspace, &[seconds, "workflows".into()]);
    }
    let mut arguments = vec![format!("--seconds={}", bench.seconds)];
    let alone = |service: &&String| ["proxy", "console", "standalone"].contains(&service.as_str());
    if let Some(service) = bench.services.iter().find(alone) {
        arguments.push(service.clone());
        return start(workspace, &arguments);
    }
    let services = bench.services.iter();
    arguments.extend(services.map(|service| format!("--service={service}")));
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
        &[Group::Kubernetes, Group::Originals, Group::Etcd],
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
