//! Asks pods what only they know, while somebody looks at their app.

use std::time::Duration;

use console_core::{PodEndpoint, PodRequest, PodResponse};
use futures::{StreamExt, stream};
use http::Request;
use identity::http_get;
use k8s_openapi::api::core::v1::Pod;
use kube::api::LogParams;
use kube::{Api, Client};
use process::{BoxError, chain};
use tokio::time::timeout;

/// Pods that are asked at once, and how long each has.
const AT_ONCE: usize = 20;
const ANSWER: Duration = Duration::from_secs(5);
/// What is read of an answer, in bytes.
const LARGEST: usize = 4 << 20;
/// Lines of each container, and bytes if they are long.
const LINES: i64 = 200;
const LARGEST_LOG: i64 = 1 << 20;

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
pub(crate) struct Pods {
    client: Client,
    pod_access: PodAccess,
}

// === impl Pods ===

impl Pods {
    pub(crate) fn new(client: Client, pod_access: PodAccess) -> Self {
        Self { client, pod_access }
    }

    /// Asks many at once; the answers have the order of the requests.
    pub(crate) async fn ask(&self, requests: Vec<PodRequest>) -> Vec<PodResponse> {
        let answers = requests.into_iter().map(async |request| {
            let answer = timeout(ANSWER, self.get(&request)).await;
            let answer = answer.unwrap_or_else(|_| Err("no answer in time".into()));
            let text = answer.map_err(|error| chain(&*error));
            PodResponse { request, text }
        });
        stream::iter(answers).buffered(AT_ONCE).collect().await
    }

    async fn get(&self, request: &PodRequest) -> Result<String, BoxError> {
        let PodRequest {
            namespace,
            pod,
            address,
            endpoint,
        } = request;
        match endpoint {
            PodEndpoint::Log(container) => {
                let pods = Api::<Pod>::namespaced(self.client.clone(), namespace);
                let params = LogParams {
                    container: Some(container.clone()),
                    tail_lines: Some(LINES),
                    limit_bytes: Some(LARGEST_LOG),
                    timestamps: true,
                    ..LogParams::default()
                };
                Ok(pods.logs(pod, &params).await?)
            }
            PodEndpoint::Http(port, path) if self.pod_access == PodAccess::Proxy => {
                let url = format!("/api/v1/namespaces/{namespace}/pods/{pod}:{port}/proxy{path}");
                Ok(self
                    .client
                    .request_text(Request::get(url).body(Vec::new())?)
                    .await?)
            }
            PodEndpoint::Http(port, path) => {
                let host = if address.contains(':') {
                    format!("[{address}]")
                } else {
                    address.clone()
                };
                let answer = http_get(&format!("http://{host}:{port}{path}"), LARGEST).await?;
                if !answer.status().is_success() {
                    return Err(format!("it answered {}", answer.status()).into());
                }
                Ok(String::from_utf8(answer.into_body().into())?)
            }
        }
    }
}
