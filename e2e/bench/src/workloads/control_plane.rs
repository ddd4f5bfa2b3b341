//! One placement replica and one or three scheduler replicas, without mTLS.

use std::{fs, path::Path, time::Duration};

use anyhow::Result;
use futures::future::try_join_all;
use trilby_cluster::free_ports;

use crate::{
    running::{Launch, Running},
    usage,
};

/// The programs that serve placement and the scheduler.
#[derive(Clone, Copy, Debug)]
pub(super) enum ControlPlane {
    /// Dapr's services, with this number of scheduler replicas.
    Dapr(usize),
    /// Trilby's services, with this number of scheduler replicas, each with its etcd.
    Trilby(usize),
    /// One process, with the embedded store.
    TrilbyDev,
}

/// A running control plane. It is killed when this value is dropped.
#[derive(Debug)]
pub(super) struct Started {
    processes: Vec<Running>,
    /// The arguments that connect a daprd to it.
    pub(super) daprd_arguments: String,
}

/// The name of a program, and its arguments.
type Command = (&'static str, String);

// === impl ControlPlane ===

impl ControlPlane {
    /// Starts the processes with their data in `directory`, and waits until they are healthy.
    pub(super) async fn start(self, workspace: &Path, directory: &Path) -> Result<Started> {
        let [placement, scheduler] = free_ports()?;
        let (programs, commands) = match self {
            Self::Dapr(replicas) => (
                ".cache/bin/original",
                services(directory, placement, scheduler, replicas)?,
            ),
            Self::Trilby(replicas) => (
                "target/release",
                services(directory, placement, scheduler, replicas)?,
            ),
            Self::TrilbyDev => (
                "target/release",
                vec![dev(directory, placement, scheduler)?],
            ),
        };
        // Trilby's scheduler looks for etcd beside itself.
        fs::copy(
            workspace.join(".cache/bin/scheduler/etcd"),
            directory.join("etcd"),
        )?;
        for (name, _) in &commands {
            fs::copy(workspace.join(programs).join(name), directory.join(name))?;
        }
        let processes = commands
            .into_iter()
            .map(|command| start(directory, command));
        Ok(Started {
            processes: try_join_all(processes).await?,
            daprd_arguments: format!(
                "--placement-host-address=127.0.0.1:{placement} \
                 --scheduler-host-address=127.0.0.1:{scheduler}"
            ),
        })
    }
}

async fn start(directory: &Path, (name, arguments): Command) -> Result<Running> {
    let [healthz, metrics] = free_ports()?;
    let arguments = format!("{arguments} --healthz-port={healthz} --metrics-port={metrics}");
    let launch = Launch {
        log: directory.join(format!("{name}-{healthz}.log")),
        ..Launch::in_directory(&directory.join(name), directory, &arguments)
    };
    Ok(launch.start_healthy(healthz).await?.0)
}

fn dev(directory: &Path, placement: u16, scheduler: u16) -> Result<Command> {
    let ([etcd], directory) = (free_ports()?, directory.display());
    let arguments = format!(
        "dev --data-dir={directory}/data --placement-port={placement} \
         --scheduler-port={scheduler} --etcd-port={etcd}"
    );
    Ok(("trilby", arguments))
}

/// The first scheduler replica listens on `scheduler`. daprd learns of the others from it.
fn services(
    directory: &Path,
    placement: u16,
    scheduler: u16,
    replicas: usize,
) -> Result<Vec<Command>> {
    let ([raft], directory) = (free_ports()?, directory.display());
    let ports = (0..replicas).map(|_| free_ports());
    let ports: Vec<[u16; 3]> = ports.collect::<Result<_>>()?;
    let peers = ports.iter().enumerate();
    let peers = peers.map(|(id, [_, _, peer])| format!("s{id}=http://127.0.0.1:{peer}"));
    let peers = peers.collect::<Vec<_>>().join(",");
    let schedulers = ports.iter().enumerate().map(|(id, &[port, etcd, _])| {
        let port = if id == 0 { scheduler } else { port };
        let arguments = format!(
            "--id=s{id} --port={port} --override-broadcast-host-port=127.0.0.1:{port} \
             --etcd-initial-cluster={peers} --etcd-data-dir={directory}/data-{id} \
             --etcd-client-port={etcd}"
        );
        ("scheduler", arguments)
    });
    let arguments = format!("--port={placement} --id=a --initial-cluster=a=127.0.0.1:{raft}");
    Ok(schedulers.chain([("placement", arguments)]).collect())
}

// === impl Started ===

impl Started {
    /// Returns the CPU time of all processes so far, including etcd.
    pub(super) fn cpu(&self) -> Result<Duration> {
        let processes = self.processes.iter();
        processes.map(|process| usage::cpu(process.pid())).sum()
    }
}
