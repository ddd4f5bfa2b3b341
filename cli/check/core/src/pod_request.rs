//! What only pods themselves can tell.

use crate::{ObjectKey, Pod, Service};

/// Something to ask a pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodRequest {
    /// Its namespace.
    pub namespace: String,
    /// Its name.
    pub pod: String,
    /// Its IP address; empty if it has none yet.
    pub address: String,
    /// What is asked for.
    pub endpoint: PodEndpoint,
}

/// What a pod is asked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PodEndpoint {
    /// What its sidecar has loaded.
    Metadata,
    /// Its metrics, at this port if that is not the usual one.
    Metrics(Option<u16>),
    /// The last lines that a container wrote, each with its time.
    Log(String),
}

/// What came of it: a text, or why there is none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodResponse {
    /// What was asked.
    pub request: PodRequest,
    /// What was said.
    pub text: Result<String, String>,
}

// === impl PodRequest ===

impl PodRequest {
    /// To this pod.
    pub fn new(key: &ObjectKey, pod: &Pod, endpoint: PodEndpoint) -> Self {
        Self {
            namespace: key.namespace.to_string(),
            pod: key.name.to_string(),
            address: pod.address.to_string(),
            endpoint,
        }
    }

    /// For what a sidecar has loaded.
    pub fn metadata(key: &ObjectKey, pod: &Pod) -> Self {
        Self::new(key, pod, PodEndpoint::Metadata)
    }

    /// For the metrics of a pod of this service.
    pub fn metrics(service: Service<'_>, key: &ObjectKey, pod: &Pod) -> Self {
        let port = service.flag("metrics-port").and_then(|it| it.parse().ok());
        Self::new(key, pod, PodEndpoint::Metrics(port))
    }
}
