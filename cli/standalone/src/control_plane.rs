//! Runs the control plane services in one process.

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

/// Placement, the scheduler and, if mTLS is enabled, sentry.
pub(crate) struct ControlPlane {
    placement: Placement,
    scheduler: trilby_scheduler::Flags,
    sentry: Option<trilby_sentry::flags::Flags>,
}

// === impl ControlPlane ===

impl ControlPlane {
    /// Configures the services and prepares the data directory. Does not open any listener.
    ///
    /// # Errors
    /// Fails if a setting is invalid or the data directory cannot be written.
    pub(crate) fn new(settings: &Settings<'_>) -> Result<Self> {
        ensure_local("listen", settings.listen)?;
        if let Some(peers) = settings.peers {
            ensure_local(&format!("peers: {}", peers.own), peers.own_host())?;
        }
        // Sentry expects its credentials directory to exist.
        private::create_folder(&credentials(settings.data))?;
        if let Some(certificates) = settings
            .certificates
            .as_ref()
            .filter(|mtls| mtls.needs_token)
        {
            tokens::prepare(settings.data, certificates.trust_domain)?;
        }
        let lines = settings.command_lines();
        Ok(Self {
            placement: Placement::new(parse("placement", lines.placement)?),
            scheduler: parse("scheduler", lines.scheduler)?,
            sentry: lines.sentry.map(|line| parse("sentry", line)).transpose()?,
        })
    }

    /// Describes the process that runs all services, in the form that [`trilby_runtime::run`]
    /// needs.
    pub(crate) fn service(&self) -> Service {
        Service {
            name: "placement, scheduler, sentry",
            ..self.placement.service()
        }
    }

    /// Starts all services. Sentry starts first, because it issues the certificates of the other
    /// services.
    ///
    /// # Errors
    /// Fails if a service cannot start. The error names the service.
    pub(crate) async fn start(self, process: Process) -> Result<()> {
        if let Some(flags) = self.sentry {
            let started = trilby_sentry::start::start(flags, process.clone()).await;
            started.context("failed to start sentry")?;
        }
        let started = self.placement.start(process.clone()).await;
        started.context("failed to start placement")?;
        let started = trilby_scheduler::start(process, self.scheduler).await;
        started.context("failed to start the scheduler")
    }
}

/// Fails if `host` is an IP address that does not belong to this machine. The error message says
/// which setting is invalid. Without this check, the user would get a bind error that mentions only
/// the first service that tried to listen.
fn ensure_local(setting: &str, host: &str) -> Result<()> {
    let bound = host.parse().map(|ip: IpAddr| UdpSocket::bind((ip, 0)));
    ensure!(
        !matches!(bound, Ok(Err(error)) if error.kind() == ErrorKind::AddrNotAvailable),
        "{setting}: {host} is not an address of this host; run `ip address` to list its addresses"
    );
    Ok(())
}

fn parse<T: clap::Parser>(name: &str, line: Vec<OsString>) -> Result<T> {
    let words = std::iter::once(name.into()).chain(line);
    trilby_config::args::parse_from(words).with_context(|| format!("invalid settings for {name}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_address_of_another_host() {
        let is_local = |host| ensure_local("listen", host).is_ok();
        assert!(["", "localhost", "127.0.0.1"].into_iter().all(is_local));
        // RFC 5737 reserves this address for documentation.
        assert!(!is_local("203.0.113.77"));
    }
}
