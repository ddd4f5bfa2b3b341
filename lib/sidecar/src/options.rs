//! Parses a pod's annotations into typed options. Each annotation key is spelled out only once in
//! this module and its submodules.
//!
//! Unparsable values are ignored, as in Dapr's injector (`pkg/injector/patcher/sidecar.go`). Each
//! ignored value produces a [`Warning`](crate::Warning).

mod app;
mod container;
mod env;
mod reader;
mod runtime;

use std::collections::BTreeSet;

use trilby_model::Release;

use self::{reader::Reader, runtime::default_delay};
use crate::{Defaults, Native, SidecarConfig, Warning, defaults::SettingSources, pod::Metadata};

pub(crate) use self::{
    app::{App, PROTOCOL},
    container::{Components, Container, Mount, NATIVE, Probe, START_BEFORE},
    env::{from_field, from_secret, plain},
    runtime::{
        CONFIGURATION, Limits, Listen, Log, SHORT_DELAY, SHUTDOWN_DELAY, Services, Shutdown,
    },
};
pub use self::{
    container::TOKEN_SECRETS,
    runtime::{NO_BUILT_IN_STORE, TCP_KEEPALIVE},
};

/// All options of one pod, with defaults applied.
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

/// Reads the options that determine whether a pod can use a shared instance. The options that have
/// a default in the injector's settings are not meaningful.
pub(crate) fn of_app(sources: SettingSources<'_>) -> (App, Container, Components) {
    let mut reader = Reader::new(sources);
    (
        App::read(&mut reader, None),
        Container::read(&mut reader, "", false),
        Components::read(&mut reader, ""),
    )
}

// === impl Options ===

impl Options {
    pub(crate) fn read(
        sources: SettingSources<'_>,
        config: &SidecarConfig,
    ) -> (Self, Vec<Warning>) {
        let mut reader = Reader::new(sources);
        let options = Self::read_with(&mut reader, sources, config);
        let mut warnings = reader.into_warnings();
        warnings.extend(sources.ignored_defaults());
        (options, warnings)
    }

    /// Returns the keys of the annotations that [`Self::read`] looks up.
    pub(crate) fn keys(config: &SidecarConfig) -> BTreeSet<String> {
        let sources = SettingSources {
            pod: &Metadata::default(),
            namespace: &Defaults::default(),
            cluster: &Defaults::default(),
        };
        let mut reader = Reader::recording(sources);
        Self::read_with(&mut reader, sources, config);
        reader.into_keys()
    }

    fn read_with(
        reader: &mut Reader<'_>,
        sources: SettingSources<'_>,
        config: &SidecarConfig,
    ) -> Self {
        // `SidecarConfig::for_pod` has resolved `Native::WhereNeeded` for a pod that needs it.
        let native = config.native == Native::All;
        let container = Container::read(reader, config.image_for(sources.pod), native);
        let daprd = Release::of(&container.image);
        Self {
            app: App::read(reader, daprd),
            listen: Listen::read(reader),
            log: Log::read(reader),
            services: Services::read(reader, daprd),
            limits: Limits::read(reader),
            shutdown: Shutdown::read(reader, default_delay(config, sources.pod)),
            container,
            components: Components::read(reader, &config.sockets_folder),
        }
    }
}

#[cfg(test)]
mod tests;
