//! The parts as one process.

use std::{
    ffi::OsString,
    io::ErrorKind,
    net::{IpAddr, UdpSocket},
};

use anyhow::{Context, Result, ensure};
use trilby_placement::Placement;
use trilby_runtime::{Process, Service};

use crate::{
    command_lines::{Settings, credentials},
    private, tokens,
};

/// Placement, the scheduler, and sentry where it is asked for.
pub(crate) struct ControlPlane {
    placement: Placement,
    scheduler: trilby_scheduler::Flags,
    sentry: Option<trilby_sentry::flags::Flags>,
}

// === impl ControlPlane ===

impl ControlPlane {
    /// The one of these settings. Makes the folder of what is kept, and opens nothing yet.
    ///
    /// # Errors
    /// Names the setting that is wrong.
    pub(crate) fn new(settings: &Settings<'_>) -> Result<Self> {
        ensure_local("listen", settings.listen)?;
        if let Some(peers) = settings.peers {
            ensure_local(&format!("peers: {}", peers.own), peers.own_host())?;
        }
        // Sentry writes into a folder that is there.
        private::create_folder(&credentials(settings.data))?;
        if let Some(certificates) = settings.certificates.as_ref().filter(|it| it.needs_token) {
            tokens::prepare(settings.data, certificates.trust_domain)?;
        }
        let lines = settings.command_lines();
        Ok(Self {
            placement: Placement::new(parse("placement", lines.placement)?),
            scheduler: parse("scheduler", lines.scheduler)?,
            sentry: lines.sentry.map(|line| parse("sentry", line)).transpose()?,
        })
    }

    /// What the process is to others.
    pub(crate) fn service(&self) -> Service {
        Service {
            name: "placement, scheduler, sentry",
            ..self.placement.service()
        }
    }

    /// Starts all parts; sentry first, for the others need certificates of it.
    ///
    /// # Errors
    /// Says which part can't start, and why.
    pub(crate) async fn start(self, process: Process) -> Result<()> {
        if let Some(flags) = self.sentry {
            let started = trilby_sentry::start::start(flags, process.clone()).await;
            started.context("sentry")?;
        }
        let started = self.placement.start(process.clone()).await;
        started.context("placement")?;
        let started = trilby_scheduler::start(process, self.scheduler).await;
        started.context("scheduler")
    }
}

/// Names the setting, where the part that listens first would name itself.
fn ensure_local(setting: &str, host: &str) -> Result<()> {
    let bound = host.parse().map(|it: IpAddr| UdpSocket::bind((it, 0)));
    ensure!(
        !matches!(bound, Ok(Err(error)) if error.kind() == ErrorKind::AddrNotAvailable),
        "{setting}: {host} is not an address of this machine; `ip address` shows them"
    );
    Ok(())
}

fn parse<T: clap::Parser>(name: &str, line: Vec<OsString>) -> Result<T> {
    let words = std::iter::once(name.into()).chain(line);
    trilby_config::args::parse_from(words).with_context(|| format!("the flags of {name}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_of_another_machine_is_refused() {
        let is_local = |host| ensure_local("listen", host).is_ok();
        assert!(["", "localhost", "127.0.0.1"].into_iter().all(is_local));
        // For documentation, by RFC 5737.
        assert!(!is_local("203.0.113.77"));
    }
}
