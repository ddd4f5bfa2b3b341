//! Fetches sidecar metadata, metrics and logs from running pods.

use std::net::SocketAddr;
use std::time::Duration;

use axum::body::Bytes;
use futures::{Stream, StreamExt, stream};
use http::{Request, Response};
use kube::Client;
use kube::client::Body;
use serde_json::Value;
use tokio::time::{Instant, timeout_at};
use trilby_check_core::{PodEndpoint, PodRequest, PodResponse};
use trilby_model::pod::PUBLIC_PORT;
use trilby_net::{http_get, read_body, tree_exceeds};
use trilby_runtime::{BoxError, chain};

use crate::logs;

/// The default metrics port of sidecars and control plane services.
const METRICS_PORT: u16 = 9090;
/// Maximum length of the message that is kept from an error response, in characters.
const MAX_ERROR_CHARS: usize = 300;
/// Maximum number of concurrent requests to pods.
const CONCURRENCY: usize = 20;
/// Timeout for one request to a pod.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum size of one response, in bytes. Tenants control the responses.
pub(crate) const MAX_RESPONSE_BYTES: usize = 4 << 20;
/// Maximum total size of the responses that are requested together, in bytes.
pub const MAX_TOTAL_RESPONSE_BYTES: usize = 32 << 20;
/// Lower bound for the per-response size limit of [`Pods::stream`], in bytes. Together, streamed
/// responses may exceed `MAX_TOTAL_RESPONSE_BYTES`. This is safe because the caller drops each
/// response after processing it.
const MIN_STREAMED_LIMIT_BYTES: usize = 256 << 10;
/// Maximum memory that a parsed JSON response may take, in bytes. This allows a few thousand
/// metadata entries.
const MAX_PARSED_JSON_BYTES: usize = 2 << 20;

/// The network path that is used to reach pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PodAccess {
    /// Connect to pod IP addresses, from inside the cluster.
    Direct,
    /// Connect through the API server, which requires access to `pods/proxy`.
    Proxy,
}

/// A client for the metadata, metrics and logs of pods.
#[derive(Clone)]
pub struct Pods {
    client: Client,
    pod_access: PodAccess,
}

// === impl Pods ===

impl Pods {
    /// Creates a pod client. `client` is used to fetch logs. With [`PodAccess::Proxy`], `client` is
    /// also used to fetch metadata and metrics.
    pub fn new(client: Client, pod_access: PodAccess) -> Self {
        Self { client, pod_access }
    }

    /// Sends the requests concurrently and yields the responses in request order. Requests that
    /// have not completed within `deadline` fail with a timeout.
    pub fn stream(
        &self,
        requests: Vec<PodRequest>,
        deadline: Duration,
    ) -> impl Stream<Item = PodResponse> {
        let limit = size_limit(&requests).max(MIN_STREAMED_LIMIT_BYTES);
        self.responses(requests, limit, deadline)
    }

    /// Sends the requests and returns all responses at once. The responses take at most
    /// [`max_bytes`] of memory.
    pub async fn collect(&self, requests: Vec<PodRequest>, deadline: Duration) -> Vec<PodResponse> {
        let limit = size_limit(&requests);
        self.responses(requests, limit, deadline).collect().await
    }

    fn responses(
        &self,
        requests: Vec<PodRequest>,
        limit: usize,
        deadline: Duration,
    ) -> impl Stream<Item = PodResponse> {
        let deadline = Instant::now() + deadline;
        let responses = stream::iter(requests).map(move |request| async move {
            let end = deadline.min(Instant::now() + REQUEST_TIMEOUT);
            let response = timeout_at(end, self.get(&request, limit)).await;
            let response = response.unwrap_or_else(|_| Err("request timed out".into()));
            let text = response.map_err(|error| chain(&*error));
            PodResponse { request, text }
        });
        responses.buffered(CONCURRENCY)
    }

    async fn get(&self, request: &PodRequest, limit: usize) -> Result<String, BoxError> {
        let (port, path) = match &request.endpoint {
            PodEndpoint::Log(log) => return logs::read(&self.client, request, log, limit).await,
            PodEndpoint::Metadata => (PUBLIC_PORT, "/v1.0/metadata"),
            PodEndpoint::Metrics(port) => (port.unwrap_or(METRICS_PORT), "/"),
        };
        let response = match self.pod_access {
            PodAccess::Proxy => {
                let PodRequest { namespace, pod, .. } = request;
                let url = format!("/api/v1/namespaces/{namespace}/pods/{pod}:{port}/proxy{path}");
                let request = Request::get(url).body(Body::empty())?;
                read_body(self.client.send(request).await?, limit).await?
            }
            PodAccess::Direct => {
                let address = SocketAddr::new(request.address.parse()?, port);
                http_get(&format!("http://{address}{path}"), limit).await?
            }
        };
        let is_json = request.endpoint == PodEndpoint::Metadata || !response.status().is_success();
        if is_json && tree_exceeds(response.body(), MAX_PARSED_JSON_BYTES) {
            return Err("the response is too large".into());
        }
        if !response.status().is_success() {
            return Err(error_message(&response).into());
        }
        Ok(String::from_utf8(response.into_body().into())?)
    }
}

/// Returns the maximum total size of the responses that [`Pods::collect`] returns, in bytes.
pub fn max_bytes(requests: &[PodRequest]) -> usize {
    size_limit(requests) * requests.len()
}

fn size_limit(requests: &[PodRequest]) -> usize {
    MAX_RESPONSE_BYTES.min(MAX_TOTAL_RESPONSE_BYTES / requests.len().max(1))
}

/// Returns the truncated message of an error response. The API server sends the message in a
/// `Status` object. Truncation is needed because a pod can forge such an object.
fn error_message(response: &Response<Bytes>) -> String {
    let status: Value = serde_json::from_slice(response.body()).unwrap_or_default();
    status["message"].as_str().map_or_else(
        || format!("unexpected HTTP status {}", response.status()),
        |message| message.chars().take(MAX_ERROR_CHARS).collect(),
    )
}
