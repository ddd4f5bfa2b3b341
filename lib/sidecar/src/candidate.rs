//! A pod that gets a sidecar.

use crate::{Owner, Warning, options::Options, pod::AdmissionPod};

/// A pod that is accepted for sidecar injection, with its parsed options.
#[derive(Debug)]
pub struct Candidate {
    pub(crate) pod: AdmissionPod,
    pub(crate) namespace: String,
    pub(crate) app_id: String,
    /// Annotations to add to the pod, because sentry and the operator read them from the pod.
    pub(crate) annotations: Vec<(&'static str, String)>,
    /// True if the pod gets a sidecar because it cannot use its mode.
    pub(crate) is_fallback: bool,
    pub(crate) options: Options,
    pub(crate) warnings: Vec<Warning>,
}

// === impl Candidate ===

impl Candidate {
    /// Returns true if injection needs the Components in the pod's namespace.
    pub fn wants_components(&self) -> bool {
        self.options.components.inject
    }

    /// Returns the owner reference of the pod's controller, if it has one.
    pub fn controller(&self) -> Option<&Owner> {
        self.pod.metadata.controller()
    }

    /// Returns the namespace of the pod.
    pub fn namespace(&self) -> &str {
        &self.namespace
    }
}
