//! Starts a control plane without mTLS: one placement replica and up to three scheduler replicas.

use std::{fs, net::Ipv4Addr, path::Path, time::Duration};

use anyhow::Result;
use futures::future::try_join_all;
use trilby_test_postgres::Postgres;
use trilby_test_process::{CommandLine, Process, free_ports};

use crate::{launch::Launch, usage};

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

/// The network and the volumes of the scheduler's replicas.
#[derive(Clone, Copy, Debug)]
pub(super) struct Hardware {
    /// The local address at which the etcd members reach each other.
    pub(super) peer_address: Ipv4Addr,
    /// The time that is added to each `fsync`.
    pub(super) sync_delay: Option<Duration>,
}

/// A running control plane. It is killed when this value is dropped.
#[derive(Debug)]
pub(super) struct RunningControlPlane {
    processes: Vec<Process>,
    pub(super) ports: Ports,
}

/// The ports at which daprd reaches a control plane.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ports {
    pub(super) placement: u16,
    /// The port of the first scheduler replica. daprd discovers the other replicas through it.
    pub(super) scheduler: u16,
}

/// The name of a program, and its arguments.
type Command = (&'static str, CommandLine);

const DAPR_PROGRAMS: &str = ".cache/bin/original";
const TRILBY_PROGRAMS: &str = "target/release";

// === impl ControlPlane ===

impl ControlPlane {
    /// Starts the control plane's processes and waits until they are healthy. The processes store
    /// their data in `directory`.
    pub(super) async fn start(
        self,
        workspace: &Path,
        directory: &Path,
        hardware: Hardware,
    ) -> Result<RunningControlPlane> {
        let ports = Ports::free()?;
        let etcd = CommandLine::default();
        let services = |replicas| services(directory, ports, replicas, &etcd, hardware);
        let (programs, commands) = match self {
            Self::Dapr(replicas) => (DAPR_PROGRAMS, services(replicas)?),
            Self::Trilby(replicas) => (TRILBY_PROGRAMS, services(replicas)?),
            Self::TrilbyDev => (TRILBY_PROGRAMS, vec![dev(directory, ports)?]),
        };
        // Trilby's scheduler looks for etcd in its own directory.
        fs::copy(
            workspace.join(".cache/bin/scheduler/etcd"),
            directory.join("etcd"),
        )?;
        let programs = workspace.join(programs);
        RunningControlPlane::start(&programs, directory, commands, ports, hardware).await
    }
}

async fn start(
    directory: &Path,
    (name, arguments): Command,
    hardware: Hardware,
) -> Result<Process> {
    let [healthz, metrics] = free_ports()?;
    let arguments = arguments.monitoring_ports(healthz, metrics);
    let mut launch = Launch {
        log: directory.join(format!("{name}-{healthz}.log")),
        ..Launch::in_directory(&directory.join(name), directory, arguments)
    };
    if let Some(delay) = hardware.sync_delay {
        launch = with_slow_syncs(launch, delay);
    }
    Ok(launch.start_healthy(healthz).await?.0)
}

/// Runs a program under `strace`, which stops it only for these system calls. The tracer detaches
/// from the program's family, so its CPU time does not count.
fn with_slow_syncs(launch: Launch, delay: Duration) -> Launch {
    let calls = "fsync,fdatasync";
    let tracing = CommandLine::default()
        .with(["--daemonize", "--follow-forks", "--seccomp-bpf"])
        .flag("output", "/dev/null")
        .flag("trace", calls)
        .flag(
            "inject",
            format!("{calls}:delay_enter={}us", delay.as_micros()),
        )
        .with([launch.program.display().to_string()]);
    Launch {
        program: "/usr/bin/strace".into(),
        arguments: tracing.into_iter().chain(launch.arguments).collect(),
        ..launch
    }
}

fn dev(directory: &Path, ports: Ports) -> Result<Command> {
    let [etcd] = free_ports()?;
    let arguments = CommandLine::default()
        .with(["dev"])
        .flag("data-dir", directory.join("data").display())
        .flag("placement-port", ports.placement)
        .flag("scheduler-port", ports.scheduler)
        .flag("etcd-port", etcd);
    Ok(("trilby", arguments))
}

/// Returns the commands that start the scheduler replicas and placement. Each scheduler also gets
/// the flags `store`.
fn services(
    directory: &Path,
    ports: Ports,
    replicas: usize,
    store: &CommandLine,
    hardware: Hardware,
) -> Result<Vec<Command>> {
    let [raft] = free_ports()?;
    let replicas = (0..replicas).map(|_| free_ports());
    let replicas: Vec<[u16; 3]> = replicas.collect::<Result<_>>()?;
    let host = hardware.peer_address;
    let peers = replicas.iter().enumerate();
    let peers = peers.map(|(id, [_, _, peer])| (format!("s{id}"), format!("http://{host}:{peer}")));
    let schedulers = replicas.iter().enumerate().map(|(id, &[port, etcd, _])| {
        let port = if id == 0 { ports.scheduler } else { port };
        let arguments = store
            .clone()
            .id(&format!("s{id}"))
            .port(port)
            .advertise_local(port)
            .etcd_peers(peers.clone())
            .etcd_data(&directory.join(format!("data-{id}")))
            .etcd_client_port(etcd);
        ("scheduler", arguments)
    });
    let placement = CommandLine::placement("a", [("a", format!("127.0.0.1:{raft}"))]);
    Ok(schedulers
        .chain([("placement", placement.port(ports.placement))])
        .collect())
}

// === impl Hardware ===

impl Hardware {
    /// The host's loopback interface and its disk.
    pub(super) const HOST: Self = Self {
        peer_address: Ipv4Addr::LOCALHOST,
        sync_delay: None,
    };
}

// === impl Ports ===

impl Ports {
    fn free() -> Result<Self> {
        let [placement, scheduler] = free_ports()?;
        Ok(Self {
            placement,
            scheduler,
        })
    }
}

// === impl RunningControlPlane ===

impl RunningControlPlane {
    /// Starts Trilby's services with one scheduler replica, which stores its jobs in `database`.
    pub(super) async fn on(
        database: &Postgres,
        workspace: &Path,
        directory: &Path,
    ) -> Result<Self> {
        let url_file = directory.join("postgres-url");
        fs::write(&url_file, database.url())?;
        let flags = CommandLine::default().postgres(&url_file, &database.ca_file());
        let ports = Ports::free()?;
        let commands = services(directory, ports, 1, &flags, Hardware::HOST)?;
        let programs = workspace.join(TRILBY_PROGRAMS);
        Self::start(&programs, directory, commands, ports, Hardware::HOST).await
    }

    /// Copies the programs into `directory`, starts them, and waits until they are healthy.
    async fn start(
        programs: &Path,
        directory: &Path,
        commands: Vec<Command>,
        ports: Ports,
        hardware: Hardware,
    ) -> Result<Self> {
        for (name, _) in &commands {
            fs::copy(programs.join(name), directory.join(name))?;
        }
        let processes = commands
            .into_iter()
            .map(|command| start(directory, command, hardware));
        Ok(Self {
            processes: try_join_all(processes).await?,
            ports,
        })
    }

    /// Returns the total CPU time that the control plane's processes have used so far, including
    /// etcd.
    pub(super) fn cpu(&self) -> Result<Duration> {
        let processes = self.processes.iter();
        processes.map(|process| usage::cpu(process.pid())).sum()
    }
}
