//! Starts a control plane without mTLS: one placement replica and one or three scheduler replicas.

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
    /// A single `trilby dev` process with the embedded store.
    TrilbyDev,
}

/// A running control plane. It is killed when this value is dropped.
#[derive(Debug)]
pub(super) struct RunningControlPlane {
    processes: Vec<Running>,
    /// The arguments that connect daprd to this control plane.
    pub(super) daprd_arguments: String,
}

/// The name of a program, and its arguments.
type Command = (&'static str, String);

// === impl ControlPlane ===

impl ControlPlane {
    /// Starts the control plane's processes and waits until they are healthy. The processes store
    /// their data in `directory`.
    pub(super) async fn start(
        self,
        workspace: &Path,
        directory: &Path,
    ) -> Result<RunningControlPlane> {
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
        // Trilby's scheduler looks for etcd in its own directory.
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
        Ok(RunningControlPlane {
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
    let [etcd] = free_ports()?;
    let directory = directory.display();
    let arguments = format!(
        "dev --data-dir={directory}/data --placement-port={placement} \
         --scheduler-port={scheduler} --etcd-port={etcd}"
    );
    Ok(("trilby", arguments))
}

/// Returns the commands that start placement and the scheduler replicas. `scheduler` is the port of
/// the first scheduler replica. daprd discovers the other replicas through that replica.
fn services(
    directory: &Path,
    placement: u16,
    scheduler: u16,
    replicas: usize,
) -> Result<Vec<Command>> {
    let [raft] = free_ports()?;
    let directory = directory.display();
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

// === impl RunningControlPlane ===

impl RunningControlPlane {
    /// Returns the total CPU time that the control plane's processes have used so far, including
    /// etcd.
    pub(super) fn cpu(&self) -> Result<Duration> {
        let processes = self.processes.iter();
        processes.map(|process| usage::cpu(process.pid())).sum()
    }
}
