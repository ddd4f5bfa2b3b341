//! Asks pods what only they know.

use std::net::SocketAddr;
use std::time::Duration;

use axum::body::Bytes;
use futures::{Stream, StreamExt, stream};
use http::{Request, Response};
use k8s_openapi::api::core::v1::Pod;
use kube::api::LogParams;
use kube::client::Body;
use kube::{Api, Client};
use serde_json::Value;
use tokio::time::{Instant, timeout_at};
use trilby_check_core::{PodEndpoint, PodRequest, PodResponse};
use trilby_net::{http_get, read_body, tree_exceeds};
use trilby_runtime::{BoxError, chain};

/// Where a sidecar tells what it loaded, without a token (Dapr: `pkg/api/http`).
const PUBLIC_PORT: u16 = 3501;
/// Where sidecars and services have their metrics, unless they are told otherwise.
const METRICS_PORT: u16 = 9090;
/// Characters of a refusal that are kept.
const LONGEST_CAUSE: usize = 300;
/// Pods that are asked at once, and how long each has.
const AT_ONCE: usize = 20;
const ANSWER: Duration = Duration::from_secs(5);
/// Maximum size of one response, in bytes. Tenants control the responses.
const LARGEST: usize = 4 << 20;
/// Maximum total size of the responses that are requested together, in bytes.
pub const LARGEST_SUM: usize = 32 << 20;
/// The lowest size limit of a response that the caller processes and drops at once, in bytes.
const SMALLEST_STREAMED: usize = 256 << 10;
/// What a sidecar's metadata may take once it is parsed, in bytes: some thousand entries.
const LARGEST_TREE: usize = 2 << 20;
/// Lines of each container.
const LINES: i64 = 200;

/// How pods are reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PodAccess {
    /// By their addresses, from within the cluster.
    Direct,
    /// Through the API server, with the right to `pods/proxy`.
    Proxy,
}

/// Who asks.
#[derive(Clone)]
pub struct Pods {
    client: Client,
    pod_access: PodAccess,
}

// === impl Pods ===

impl Pods {
    /// The client is for logs, and for all else where pods are reached through the API server.
    pub fn new(client: Client, pod_access: PodAccess) -> Self {
        Self { client, pod_access }
    }

    /// Asks many at once; the answers have the order of the requests. No answer is waited for after the deadline.
    pub fn ask(
        &self,
        requests: Vec<PodRequest>,
        deadline: Duration,
    ) -> impl Stream<Item = PodResponse> {
        let limit = size_limit(&requests).max(SMALLEST_STREAMED);
        self.responses(requests, limit, deadline)
    }

    /// Returns all responses together. They take at most [`max_bytes`] of memory.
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
        let answers = stream::iter(requests).map(move |request| async move {
            let end = deadline.min(Instant::now() + ANSWER);
            let answer = timeout_at(end, self.get(&request, limit)).await;
            let answer = answer.unwrap_or_else(|_| Err("no answer in time".into()));
            let text = answer.map_err(|error| chain(&*error));
            PodResponse { request, text }
        });
        answers.buffered(AT_ONCE)
    }

    async fn get(&self, request: &PodRequest, limit: usize) -> Result<String, BoxError> {
        let (port, path) = match &request.endpoint {
            PodEndpoint::Log(container) => return self.log(request, container, limit).await,
            PodEndpoint::Metadata => (PUBLIC_PORT, "/v1.0/metadata"),
            PodEndpoint::Metrics(port) => (port.unwrap_or(METRICS_PORT), "/"),
        };
        let answer = match self.pod_access {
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
        let is_json = request.endpoint == PodEndpoint::Metadata || !answer.status().is_success();
        if is_json && tree_exceeds(answer.body(), LARGEST_TREE) {
            return Err("its answer is too large".into());
        }
        if !answer.status().is_success() {
            return Err(refusal(&answer).into());
        }
        Ok(String::from_utf8(answer.into_body().into())?)
    }

    async fn log(
        &self,
        request: &PodRequest,
        container: &str,
        limit: usize,
    ) -> Result<String, BoxError> {
        let pods = Api::<Pod>::namespaced(self.client.clone(), &request.namespace);
        let params = LogParams {
            container: Some(container.to_owned()),
            tail_lines: Some(LINES),
            limit_bytes: limit.try_into().ok(),
            timestamps: true,
            ..LogParams::default()
        };
        Ok(pods.logs(&request.pod, &params).await?)
    }
}

/// Returns the maximum total size of the responses that [`Pods::collect`] returns, in bytes.
pub fn max_bytes(requests: &[PodRequest]) -> usize {
    size_limit(requests) * requests.len()
}

fn size_limit(requests: &[PodRequest]) -> usize {
    LARGEST.min(LARGEST_SUM / requests.len().max(1))
}

/// The API server says why in a `Status`; a pod may have written it, too.
fn refusal(answer: &Response<Bytes>) -> String {
    let status: Value = serde_json::from_slice(answer.body()).unwrap_or_default();
    status["message"].as_str().map_or_else(
        || format!("it answered {}", answer.status()),
        |message| message.chars().take(LONGEST_CAUSE).collect(),
    )
}
