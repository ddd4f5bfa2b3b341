//! Placement and the scheduler, with one replica each and without mTLS.

use std::{fs, path::Path, time::Duration};

use anyhow::Result;
use cluster::free_ports;

use crate::{
    running::{Launch, Running},
    usage,
};

/// The programs that serve placement and the scheduler.
#[derive(Clone, Copy, Debug)]
pub(super) enum ControlPlane {
    Dapr,
    /// The separate services, with etcd.
    Trilby,
    /// One process, with the embedded store.
    TrilbyDev,
}

/// A running control plane. It is killed when this value is dropped.
#[derive(Debug)]
pub(super) struct Started {
    processes: Vec<Running>,
    pub(super) placement_port: u16,
    pub(super) scheduler_port: u16,
}

// === impl ControlPlane ===

impl ControlPlane {
    pub(super) const ALL: [Self; 3] = [Self::Dapr, Self::Trilby, Self::TrilbyDev];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Dapr => "Dapr",
            Self::Trilby => "Trilby with etcd",
            Self::TrilbyDev => "trilby dev",
        }
    }

    /// Starts the processes with their data in `directory`, and waits until they are healthy.
    pub(super) async fn start(self, workspace: &Path, directory: &Path) -> Result<Started> {
        let [placement_port, scheduler_port] = free_ports()?;
        let programs = match self {
            Self::Dapr => workspace.join(".cache/bin/original"),
            Self::Trilby | Self::TrilbyDev => workspace.join("target/release"),
        };
        // Trilby's scheduler looks for etcd beside itself.
        let etcd = workspace.join(".cache/bin/scheduler/etcd");
        fs::copy(etcd, directory.join("etcd"))?;
        let mut processes = Vec::new();
        for (name, arguments) in self.commands(directory, placement_port, scheduler_port)? {
            let program = directory.join(name);
            fs::copy(programs.join(name), &program)?;
            let [healthz, metrics] = free_ports()?;
            let ports = format!("--healthz-port={healthz} --metrics-port={metrics}");
            let launch = Launch::in_directory(&program, directory, &format!("{arguments} {ports}"));
            processes.push(launch.start_healthy(healthz).await?.0);
        }
        Ok(Started {
            processes,
            placement_port,
            scheduler_port,
        })
    }

    /// Returns the name and the arguments of each program.
    fn commands(
        self,
        directory: &Path,
        placement: u16,
        scheduler: u16,
    ) -> Result<Vec<(&'static str, String)>> {
        let [raft, etcd, peers] = free_ports()?;
        let data = directory.join("data");
        let data = data.display();
        Ok(match self {
            Self::TrilbyDev => vec![(
                "trilby",
                format!(
                    "dev --data-dir={data} --placement-port={placement} \
                     --scheduler-port={scheduler} --etcd-port={etcd}"
                ),
            )],
            Self::Dapr | Self::Trilby => vec![
                (
                    "placement",
                    format!("--port={placement} --id=a --initial-cluster=a=127.0.0.1:{raft}"),
                ),
                (
                    "scheduler",
                    format!(
                        "--port={scheduler} --override-broadcast-host-port=127.0.0.1:{scheduler} \
                         --id=a --etcd-initial-cluster=a=http://127.0.0.1:{peers} \
                         --etcd-data-dir={data} --etcd-client-port={etcd}"
                    ),
                ),
            ],
        })
    }
}

// === impl Started ===

impl Started {
    /// Returns the CPU time of all processes so far, including etcd.
    pub(super) fn cpu(&self) -> Result<Duration> {
        let processes = self.processes.iter();
        processes.map(|process| usage::cpu(process.pid())).sum()
    }
}
