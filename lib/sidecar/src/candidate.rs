//! A pod that gets a sidecar.

use trilby_model::shared::Mode;

use crate::{
    Defaults, Setting, SettingOrigin, SidecarConfig, Warning, defaults::SettingSources,
    options::Options, pod::Pod,
};

/// A pod that is accepted for sidecar injection, with its parsed options.
#[derive(Debug)]
pub struct Candidate {
    pub(crate) pod: Pod,
    pub(crate) namespace: String,
    pub(crate) app_id: String,
    /// Annotations to add to the pod, because sentry and the operator read them from the pod.
    pub(crate) annotations: Vec<(&'static str, String)>,
    pub(crate) source: SettingOrigin,
    pub(crate) options: Options,
    pub(crate) warnings: Vec<Warning>,
}

// === impl Candidate ===

impl Candidate {
    /// Returns all effective settings of the sidecar, and the origin of each. `namespace` must hold
    /// the same namespace defaults that were passed to [`plan`](crate::plan).
    pub fn settings(&self, config: &SidecarConfig, namespace: &Defaults) -> Vec<Setting> {
        let sources = SettingSources {
            pod: &self.pod.metadata,
            namespace,
            cluster: &config.defaults,
        };
        let config = config.for_pod(&self.pod);
        Options::settings(sources, &config, (Mode::Sidecar, self.source))
    }

    /// Returns true if injection needs the Components in the pod's namespace.
    pub fn wants_components(&self) -> bool {
        self.options.components.inject
    }

    /// Returns the namespace of the pod.
    pub fn namespace(&self) -> &str {
        &self.namespace
    }
}
