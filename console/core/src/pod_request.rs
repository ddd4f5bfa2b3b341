//! What only pods themselves can tell.

use advisor_core::{ObjectKey, Pod, Service};

use crate::View;

/// Where a sidecar tells what it loaded, without a token (Dapr: `pkg/api/http`).
pub(crate) const PUBLIC_PORT: u16 = 3501;

/// Where sidecars and services have their metrics, unless they are told otherwise.
pub(crate) const METRICS_PORT: u16 = 9090;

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
    /// A GET at this port, for this path.
    Http(u16, &'static str),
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
    pub(crate) fn new(key: &ObjectKey, pod: &Pod, endpoint: PodEndpoint) -> Self {
        Self {
            namespace: key.namespace.to_string(),
            pod: key.name.to_string(),
            address: pod.address.to_string(),
            endpoint,
        }
    }

    /// For the metrics of all pods of these services.
    pub(crate) fn metrics<'a>(
        view: View<'a>,
        services: impl Iterator<Item = Service<'a>>,
    ) -> impl Iterator<Item = Self> {
        services.flat_map(move |it| {
            let port = it.flag("metrics-port").and_then(|port| port.parse().ok());
            let endpoint = PodEndpoint::Http(port.unwrap_or(METRICS_PORT), "/");
            let pods = view.pods_of(it).into_iter();
            pods.map(move |(key, pod)| Self::new(key, pod, endpoint.clone()))
        })
    }
}
