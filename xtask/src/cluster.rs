//! `cargo xtask cluster`: manages the local Kubernetes cluster.

use std::path::Path;

use anyhow::{Result, ensure};
use clap::{Args, Subcommand};
use trilby_cluster::{Cluster, Lock, MAX_NODES, Spec};
use trilby_e2e::{Kube, disks};
use trilby_test_tools::Progress;

/// Arguments of `cargo xtask cluster`.
#[derive(Debug, Args)]
pub(crate) struct Command {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Start the local cluster if it is not running. Builds and installs missing tools
    Up {
        /// Number of nodes
        #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=i64::from(MAX_NODES)))]
        nodes: u8,
    },
    /// Stop the local cluster and remove its mounts, network and cgroups
    Down,
    /// Show the status of the local cluster. Exits non-zero if it is not healthy
    Status,
    /// Print the path of the administrator's kubeconfig
    Kubeconfig,
}

// === impl Command ===

impl Command {
    /// Returns true if the action starts the local cluster.
    pub(crate) fn is_start(&self) -> bool {
        matches!(self.action, Action::Up { .. })
    }
}

/// Runs the selected cluster action.
pub(crate) fn run(workspace: &Path, command: &Command) -> Result<()> {
    let cluster = Cluster::new(workspace)?;
    let is_change = matches!(command.action, Action::Up { .. } | Action::Down);
    let _lock = is_change.then(Lock::command).transpose()?;
    match command.action {
        Action::Up { nodes } => up(workspace, &cluster, nodes),
        Action::Down => cluster.down(Progress),
        Action::Status => status(&cluster),
        Action::Kubeconfig => {
            println!("{}", cluster.kubeconfig().display());
            Ok(())
        }
    }
}

fn up(workspace: &Path, cluster: &Cluster, nodes: u8) -> Result<()> {
    cluster.up(Spec::with_nodes(nodes), Progress)?;
    // The cluster has no StorageClass, so without these volumes the scheduler's pods would stay
    // Pending.
    disks::provision(&Kube::local(cluster), workspace)?;
    println!("export KUBECONFIG={}", cluster.kubeconfig().display());
    Ok(())
}

fn status(cluster: &Cluster) -> Result<()> {
    let status = cluster.status();
    if status.started && !status.is_healthy() {
        // Without root, a healthy cluster looks unhealthy, so report missing prerequisites first.
        cluster.check()?;
    }
    print!("{status}");
    ensure!(
        status.is_healthy(),
        "no healthy cluster for this checkout; run `cargo xtask cluster up`"
    );
    Ok(())
}

/// Reserves the local cluster for `work`, which starts it. Stops the cluster afterward, unless
/// `keep` is true.
pub(crate) fn while_running(
    workspace: &Path,
    keep: bool,
    work: impl FnOnce() -> Result<()>,
) -> Result<()> {
    let _lock = Lock::command()?;
    let result = work();
    if keep {
        return result;
    }
    let stopped = Cluster::new(workspace)?.down(Progress);
    result.and(stopped)
}
