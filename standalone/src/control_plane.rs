//! The parts as one process.

use std::ffi::OsString;

use anyhow::{Context, Result};
use placement::Placement;
use process::{Process, Service};

use crate::{
    command_lines::{Settings, credentials},
    private, tokens,
};

/// Placement, the scheduler, and sentry where it is asked for.
pub(crate) struct ControlPlane {
    placement: Placement,
    scheduler: scheduler::Flags,
    sentry: Option<sentry::flags::Flags>,
}

// === impl ControlPlane ===

impl ControlPlane {
    /// The one of these settings. Makes the folder of what is kept, and opens nothing yet.
    ///
    /// # Errors
    /// Names the setting that is wrong.
    pub(crate) fn new(settings: &Settings<'_>) -> Result<Self> {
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
            let started = sentry::start::start(flags, process.clone()).await;
            started.context("sentry")?;
        }
        let started = self.placement.start(process.clone()).await;
        started.context("placement")?;
        let started = scheduler::start(process, self.scheduler).await;
        started.context("scheduler")
    }
}

fn parse<T: clap::Parser>(name: &str, line: Vec<OsString>) -> Result<T> {
    let words = std::iter::once(name.into()).chain(line);
    config::args::parse_from(words).with_context(|| format!("the flags of {name}"))
}
