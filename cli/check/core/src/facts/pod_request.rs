//! Requests for data that only running pods have: sidecar metadata, metrics and logs.

use crate::{ObjectKey, PodFacts, Service};

/// A request for data from a pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodRequest {
    /// The pod's namespace.
    pub namespace: String,
    /// The pod's name.
    pub pod: String,
    /// The pod's IP address. Empty until one is assigned.
    pub address: String,
    /// The data to request.
    pub endpoint: PodEndpoint,
}

/// The kind of data to request from a pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PodEndpoint {
    /// The sidecar's metadata, which lists the loaded Components.
    Metadata,
    /// The pod's metrics, from the given port or else from the default port.
    Metrics(Option<u16>),
    /// The last log lines of the named container, with timestamps.
    Log(String),
}

/// The outcome of a [`PodRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodResponse {
    /// The request that was sent.
    pub request: PodRequest,
    /// The response body, or an error message.
    pub text: Result<String, String>,
}

// === impl PodRequest ===

impl PodRequest {
    /// Creates a request for an endpoint of a pod.
    pub fn new(key: &ObjectKey, pod: &PodFacts, endpoint: PodEndpoint) -> Self {
        Self {
            namespace: key.namespace.to_string(),
            pod: key.name.to_string(),
            address: pod.address.to_string(),
            endpoint,
        }
    }

    /// Creates a request for the metadata of a pod's sidecar.
    pub fn metadata(key: &ObjectKey, pod: &PodFacts) -> Self {
        Self::new(key, pod, PodEndpoint::Metadata)
    }

    /// Creates a request for the metrics of a pod of a control plane service.
    pub fn metrics(service: Service<'_>, key: &ObjectKey, pod: &PodFacts) -> Self {
        let port = service
            .flag("metrics-port")
            .and_then(|port| port.parse().ok());
        Self::new(key, pod, PodEndpoint::Metrics(port))
    }
}
