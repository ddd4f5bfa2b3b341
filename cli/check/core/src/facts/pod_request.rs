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
    /// The last log lines of a container, with timestamps.
    Log(LogRequest),
}

/// The lines to read from the log of a container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogRequest {
    /// The name of the container.
    pub container: String,
    /// True for the log of the container's previous run.
    pub is_previous: bool,
    /// The lowercase text that a line must contain. Empty for all lines.
    search: String,
}

/// The outcome of a [`PodRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodResponse {
    /// The request that was sent.
    pub request: PodRequest,
    /// The response body, or an error message.
    pub text: Result<String, String>,
}

/// A port that listens on a loopback interface.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoopbackPort {
    /// The namespace and name of the pod, or `None` for this host.
    pub pod: Option<(String, String)>,
    /// The port number.
    pub port: u16,
}

// === impl LogRequest ===

impl LogRequest {
    /// Number of lines that are read without a search.
    pub const RECENT_LINES: u16 = 200;
    /// Number of lines that a search covers.
    pub const SEARCHED_LINES: u16 = 10_000;

    /// Selects the lines of `container` that contain `search`, in any case.
    pub fn new(container: &str, search: &str) -> Self {
        Self {
            container: container.to_owned(),
            is_previous: false,
            search: search.to_lowercase(),
        }
    }

    /// Returns the number of lines to read from the end of the log.
    pub fn tail_lines(&self) -> u16 {
        if self.search.is_empty() {
            Self::RECENT_LINES
        } else {
            Self::SEARCHED_LINES
        }
    }

    /// Returns true if the text after the timestamp of `line` contains the search text.
    pub fn selects(&self, line: &str) -> bool {
        let parts = line.split_once(' ');
        parts.is_some_and(|(_, text)| text.to_lowercase().contains(&self.search))
    }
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
