//! Detects changes in the app's configuration. daprd requests this configuration only once, so the
//! proxy repeats daprd's requests for each new endpoint.

use std::{collections::BTreeMap, net::SocketAddr, sync::Arc, time::Duration};

use bytes::Bytes;
use http::{HeaderMap, Response, request::Parts, response::Parts as Head};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use trilby_proxy_core::app_config_drift::{AppConfigDrift, Digest};

use super::Forwarder;
use crate::{
    body::{Body, ReplayBody},
    headers,
    response::Rejection,
};

/// Timeout for a configuration request to an endpoint.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Delay before failed requests are retried.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// daprd's requests for the app's configuration, keyed by path, and the digests of the responses.
#[derive(Debug, Default)]
pub(super) struct AppConfigRequests {
    requests: Mutex<BTreeMap<String, Parts>>,
    drift: Mutex<AppConfigDrift<String>>,
}

/// A response with its whole body.
struct FullResponse {
    head: Head,
    bytes: Bytes,
    trailers: Option<HeaderMap>,
}

// === impl FullResponse ===

impl FullResponse {
    async fn read(response: Response<Incoming>) -> Result<Self, hyper::Error> {
        let (head, body) = response.into_parts();
        let body = body.collect().await?;
        Ok(Self {
            head,
            trailers: body.trailers().cloned(),
            bytes: body.to_bytes(),
        })
    }
}

// === impl Forwarder ===

impl Forwarder {
    /// Records a response that contains the app's configuration. Returns the response so that the
    /// caller can send it to daprd.
    pub(super) async fn record_config(
        &self,
        parts: &Parts,
        response: Response<Incoming>,
    ) -> Response<Body> {
        let Ok(FullResponse {
            head,
            bytes,
            trailers,
        }) = FullResponse::read(response).await
        else {
            let grpc = headers::is_grpc(&parts.headers);
            return Rejection::Broken
                .response(grpc, "the connection to the app's endpoint was lost");
        };
        if let Some(digest) = digest(&head, &bytes, trailers.as_ref()) {
            let path = parts.uri.path().to_owned();
            self.config_requests
                .requests
                .lock()
                .insert(path.clone(), parts.clone());
            let mut drift = self.config_requests.drift.lock();
            drift.record_daprd(path, digest);
            drop(drift);
            self.changes.send_replace(());
        }
        let body = Full::new(bytes).with_trailers(async { trailers.map(Ok) });
        Response::from_parts(head, body.map_err(|never| match never {}).boxed_unsync())
    }

    /// Replays daprd's configuration requests to every endpoint until `stopping` is canceled.
    /// Requests a restart of daprd when all endpoints agree on a new configuration.
    pub async fn watch_config(self: Arc<Self>, stopping: CancellationToken) {
        // The revisions of a Knative Service share one address, so polling cannot tell them apart.
        let Some(exclusive) = self.exclusive.clone().filter(|_| self.knative.is_none()) else {
            return stopping.cancelled().await;
        };
        let mut changes = self.changes.subscribe();
        loop {
            let ready = self.state.lock().pool.ready();
            let polled = self.poll_all(&ready);
            let Some(is_complete) = stopping.run_until_cancelled(polled).await else {
                return;
            };
            let drift = self.config_requests.drift.lock().drift(&ready);
            if let Some(responses) = drift {
                exclusive.request_restart(responses);
            }
            tokio::select! {
                () = stopping.cancelled() => return,
                // This cannot fail, because the forwarder owns the sender.
                _ = changes.changed() => {}
                () = sleep(RETRY_INTERVAL), if !is_complete => {}
            }
        }
    }

    /// Sends the unanswered configuration requests to each endpoint in `ready`. Returns true if all
    /// of these endpoints responded.
    async fn poll_all(&self, ready: &[SocketAddr]) -> bool {
        let missing = self.config_requests.drift.lock().missing(ready);
        let mut is_complete = true;
        for (endpoint, path) in missing {
            let Some(parts) = self.config_requests.requests.lock().get(&path).cloned() else {
                continue;
            };
            // Send the request twice, to detect apps that respond differently each time.
            let (one, other) = (
                self.poll(endpoint, &parts).await,
                self.poll(endpoint, &parts).await,
            );
            let mut drift = self.config_requests.drift.lock();
            match (one, other) {
                (Some(one), Some(other)) if one == other => {
                    drift.record_endpoint(endpoint, path, one);
                }
                (Some(_), Some(_)) => {
                    tracing::warn!(
                        %endpoint,
                        path,
                        "the app returns a different configuration on each request; ignoring \
                         changes to it"
                    );
                    drift.ignore(endpoint, path);
                }
                _ => is_complete = false,
            }
        }
        is_complete
    }

    async fn poll(&self, endpoint: SocketAddr, parts: &Parts) -> Option<Digest> {
        let body = ReplayBody::without_content(&parts.headers);
        let response = async {
            let response = self.upstream.send(endpoint, parts, body).await.ok()?;
            let response = FullResponse::read(response).await.ok()?;
            digest(&response.head, &response.bytes, response.trailers.as_ref())
        };
        timeout(REQUEST_TIMEOUT, response).await.ok().flatten()
    }
}

/// Returns the digest of a response, or `None` if the app returned an error.
fn digest(head: &Head, bytes: &Bytes, trailers: Option<&HeaderMap>) -> Option<Digest> {
    if !headers::is_grpc(&head.headers) {
        let succeeded = !head.status.is_server_error();
        return succeeded.then(|| Digest::of_http(head.status.as_u16(), bytes));
    }
    let status = |headers: &HeaderMap| headers.get("grpc-status").cloned();
    let status = trailers
        .and_then(status)
        .or_else(|| status(&head.headers))?;
    match status.as_bytes() {
        b"0" => Some(Digest::of_grpc(None, bytes.get(5..)?)),
        // UNIMPLEMENTED: the app does not have this method.
        b"12" => Some(Digest::of_grpc(Some(b"12"), &[])),
        _ => None,
    }
}
