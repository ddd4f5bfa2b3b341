//! The command line of `trilby dev`.

use std::{
    env,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};
use clap::Args;

use super::ports::{self, Port};
use crate::command_lines::{Certificates, Ports, Settings};

/// Default listen address, which other hosts cannot reach.
const LOOPBACK: &str = "localhost";
/// Default port of the etcd API. `dapr scheduler` cannot connect to any other port.
const ETCD_PORT: u16 = 2379;

/// Flags of `trilby dev`.
#[derive(Args, Clone, Debug)]
pub struct Flags {
    /// Store jobs and certificates in this directory [default: ~/.local/state/trilby]
    #[arg(long, value_name = "FOLDER")]
    data_dir: Option<PathBuf>,
    /// Store jobs and certificates in a temporary directory that is deleted on exit
    #[arg(long, conflicts_with_all = ["data_dir", "components"])]
    pub(super) ephemeral: bool,
    /// Add a file-based state store, a pub/sub Component and name resolution to ~/.dapr if they are
    /// missing. Pub/sub uses Redis if it is running
    #[arg(long)]
    pub(super) components: bool,
    /// Also run sentry, and require mTLS from sidecars
    #[arg(long)]
    pub(super) mtls: bool,
    /// Listen on this address; use 0.0.0.0 for all addresses. Any client that can reach the address
    /// can control actors and jobs without authentication
    #[arg(long, default_value = LOOPBACK, value_name = "ADDRESS")]
    pub(super) listen: String,
    #[command(flatten)]
    pub(super) ports: Ports,
    /// Log messages of this level or higher to standard error: debug, info, warn, error or fatal
    #[arg(long, default_value = "warn", value_name = "LEVEL")]
    log_level: String,
}

// === impl Flags ===

impl Flags {
    /// Returns the absolute path of the data directory.
    pub(super) fn data_dir(&self) -> Result<PathBuf> {
        if let Some(folder) = &self.data_dir {
            return Ok(std::path::absolute(folder)?);
        }
        let state = env::var_os("XDG_STATE_HOME").map(PathBuf::from);
        let state = state.filter(|state| state.is_absolute());
        let state = state.or_else(|| Some(env::home_dir()?.join(".local/state")));
        let state = state.context(
            "failed to find the home directory; set --data-dir to choose where jobs are stored",
        )?;
        Ok(state.join("trilby"))
    }

    pub(super) fn is_exposed(&self) -> bool {
        ![LOOPBACK, "127.0.0.1", "::1"].contains(&&*self.listen)
    }

    /// Returns true if the flags cannot be applied to a `trilby dev` that is already running.
    pub(super) fn requires_restart(&self) -> bool {
        self.mtls || self.ephemeral || self.data_dir.is_some()
    }

    /// Returns the ports to which sidecars connect. The placement port comes first.
    pub(super) fn needed_ports(&self) -> Vec<Port> {
        let ports = &self.ports;
        let sentry = self.mtls.then_some((ports.sentry, "--sentry-port"));
        let others = [
            (ports.placement, "--placement-port"),
            (ports.scheduler, "--scheduler-port"),
        ];
        let needed = others.into_iter().chain(sentry);
        needed.map(|(number, flag)| Port { number, flag }).collect()
    }

    /// Replaces the health and metrics ports by any free port if they are in use, and prints a
    /// warning. The scheduler does the same for the etcd port.
    pub(super) fn give_up_optional_ports_in_use(&mut self) {
        let optional = [
            (&mut self.ports.healthz, "--healthz-port"),
            (&mut self.ports.metrics, "--metrics-port"),
        ];
        for (port, flag) in optional {
            if ports::holder(*port).is_some() {
                eprintln!(
                    "warning: port {port} is in use. Apps are not affected, but `trilby server \
                     status` needs it; to choose another port, set {flag}"
                );
                *port = 0;
            }
        }
    }

    pub(super) fn settings<'s>(&'s self, data: &'s Path) -> Settings<'s> {
        Settings {
            listen: &self.listen,
            ports: Ports {
                etcd: self.ports.etcd.or(Some(ETCD_PORT)),
                ..self.ports
            },
            data,
            log_level: &self.log_level,
            certificates: self.mtls.then_some(Certificates {
                trust_domain: "localhost",
                needs_token: false,
            }),
            peers: None,
            unreachable_host_timeout: None,
            daprd_version: None,
            limits: None,
            job_store: None,
            has_admin_socket: false,
        }
    }
}
