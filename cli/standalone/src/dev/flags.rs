//! The command line of `trilby dev`.

use std::{
    env,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};
use clap::Args;

use super::ports::Port;
use crate::command_lines::{Certificates, Ports, Settings};

/// Who listens here alone is out of reach for other machines.
const LOOPBACK: &str = "localhost";
/// The only port that `dapr scheduler` connects to.
const ETCD_PORT: u16 = 2379;

/// What `trilby dev` may be told.
#[derive(Args, Clone, Debug)]
pub struct Flags {
    /// Folder of jobs and certificates [default: ~/.local/state/trilby]
    #[arg(long, value_name = "FOLDER")]
    data_dir: Option<PathBuf>,
    /// Keep nothing
    #[arg(long, conflicts_with_all = ["data_dir", "components"])]
    pub(super) ephemeral: bool,
    /// Write to ~/.dapr what actors, workflows and calls between apps need, unless it is there
    #[arg(long)]
    pub(super) components: bool,
    /// Start sentry, too, for sidecars with certificates
    #[arg(long)]
    pub(super) mtls: bool,
    /// An address of this machine, or 0.0.0.0 for all: whoever reaches it controls actors and jobs without authentication
    #[arg(long, default_value = LOOPBACK, value_name = "ADDRESS")]
    pub(super) listen: String,
    #[command(flatten)]
    pub(super) ports: Ports,
    /// Least severe level to log on standard error: debug, info, warn, error or fatal
    #[arg(long, default_value = "warn", value_name = "LEVEL")]
    log_level: String,
}

// === impl Flags ===

impl Flags {
    /// The folder of what is kept.
    pub(super) fn data_dir(&self) -> Result<PathBuf> {
        if let Some(folder) = &self.data_dir {
            return Ok(std::path::absolute(folder)?);
        }
        let state = env::var_os("XDG_STATE_HOME").map(PathBuf::from);
        let state = state.filter(|state| state.is_absolute());
        let state = state.or_else(|| Some(env::home_dir()?.join(".local/state")));
        let state = state.context("there is no home folder to keep jobs in: use --data-dir")?;
        Ok(state.join("trilby"))
    }

    pub(super) fn is_reached_by_others(&self) -> bool {
        ![LOOPBACK, "127.0.0.1", "::1"].contains(&&*self.listen)
    }

    /// Whether one that runs already can't do what is asked for.
    pub(super) fn needs_a_start(&self) -> bool {
        self.mtls || self.ephemeral || self.data_dir.is_some()
    }

    /// All that have to be free; that of placement first. The scheduler does without etcd's.
    pub(super) fn needed_ports(&self) -> Vec<Port> {
        let ports = &self.ports;
        let sentry = self.mtls.then_some((ports.sentry, "--sentry-port"));
        let others = [
            (ports.placement, "--placement-port"),
            (ports.scheduler, "--scheduler-port"),
            (ports.healthz, "--healthz-port"),
            (ports.metrics, "--metrics-port"),
        ];
        let needed = others.into_iter().chain(sentry);
        needed.map(|(number, flag)| Port { number, flag }).collect()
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
            limits: None,
        }
    }
}
