//! `cargo xtask cluster`: the local Kubernetes by hand.

use std::path::Path;

use anyhow::{Result, ensure};
use clap::{Args, Subcommand};
use trilby_cluster::{Cluster, Lock, Progress};
use trilby_e2e::{Kube, disks};

/// What to do with the local Kubernetes.
#[derive(Debug, Args)]
pub(crate) struct Command {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Bring it up, or make sure that it is; builds and installs what is missing
    Up {
        /// How many nodes, 1 or 2
        #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=2))]
        nodes: u8,
    },
    /// End it and remove its mounts, network and cgroups
    Down,
    /// Say what of it runs; fails if it is not healthy
    Status,
    /// Print the path of the administrator's kubeconfig
    Kubeconfig,
}

/// Does it.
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
    cluster.up(nodes, Progress)?;
    // It has no StorageClass, and the chart's scheduler would stay pending.
    disks::provide(&Kube::local(cluster), workspace)?;
    println!("export KUBECONFIG={}", cluster.kubeconfig().display());
    Ok(())
}

fn status(cluster: &Cluster) -> Result<()> {
    let status = cluster.status();
    if status.started && !status.is_healthy() {
        // Without root it only seems so.
        cluster.check()?;
    }
    print!("{status}");
    ensure!(status.is_healthy(), "run `cargo xtask cluster up`");
    Ok(())
}
