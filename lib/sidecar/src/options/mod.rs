//! What a pod's annotations ask for. Each annotation is named once, in this folder.
//!
//! What can't be read is ignored, as daprd's users are used to, but never silently: each such
//! value makes a [`Warning`](crate::Warning). (Dapr: `pkg/injector/patcher/sidecar.go`.)

mod app;
mod container;
mod env;
mod reader;
mod runtime;

use trilby_model::{
    Release,
    shared::{MODE, Mode},
};

use self::{reader::Reader, runtime::default_delay};
use crate::{Native, Setting, SidecarConfig, Source, Warning, defaults::SettingSources};

pub(crate) use self::{
    app::{App, PROTOCOL},
    container::{Components, Container, Mount, Probe},
    env::{Env, from_field, from_secret, plain},
    runtime::{
        CONFIGURATION, Limits, Listen, Log, SHORT_DELAY, SHUTDOWN_DELAY, Services, Shutdown,
    },
};

/// All options of one pod, with the defaults filled in.
#[derive(Clone, Debug)]
pub(crate) struct Options {
    pub(crate) app: App,
    pub(crate) listen: Listen,
    pub(crate) log: Log,
    pub(crate) services: Services,
    pub(crate) limits: Limits,
    pub(crate) shutdown: Shutdown,
    pub(crate) container: Container,
    pub(crate) components: Components,
}

// === impl Options ===

impl Options {
    pub(crate) fn read(
        sources: SettingSources<'_>,
        config: &SidecarConfig,
    ) -> (Self, Vec<Warning>) {
        let mut reader = Reader::new(sources);
        let options = Self::read_with(&mut reader, sources, config);
        (options, reader.into_warnings())
    }

    /// All settings, and where each comes from; that of `mode` is known elsewhere.
    pub(crate) fn settings(
        sources: SettingSources<'_>,
        config: &SidecarConfig,
        mode: (Mode, Source),
    ) -> Vec<Setting> {
        let mut reader = Reader::recording(sources);
        Self::read_with(&mut reader, sources, config);
        reader.note(MODE, Some(mode.0), mode.1);
        let mut settings = reader.into_settings();
        settings.sort_by(|one, other| one.annotation.cmp(&other.annotation));
        settings
    }

    fn read_with(
        reader: &mut Reader<'_>,
        sources: SettingSources<'_>,
        config: &SidecarConfig,
    ) -> Self {
        let native = match config.native {
            Native::All => true,
            Native::OfJobs => sources.pod.is_of_job(),
            Native::None => false,
        };
        let container = Container::read(reader, config, native);
        let daprd = Release::of(&container.image);
        Self {
            app: App::read(reader, daprd),
            listen: Listen::read(reader),
            log: Log::read(reader),
            services: Services::read(reader, config, daprd),
            limits: Limits::read(reader),
            shutdown: Shutdown::read(reader, default_delay(config, sources.pod)),
            container,
            components: Components::read(reader, config),
        }
    }
}

#[cfg(test)]
mod tests;
