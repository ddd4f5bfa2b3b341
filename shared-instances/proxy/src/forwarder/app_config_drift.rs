//! Detects changes in the app's configuration. daprd requests this configuration only once, so the
//! proxy repeats daprd's requests for each new endpoint.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use http::{
    HeaderMap, Response, StatusCode,
    header::{CONTENT_ENCODING, CONTENT_LENGTH},
    request::Parts,
    response::Parts as Head,
};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use parking_lot::Mutex;
use tokio::{
    sync::Notify,
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use trilby_model::shared::Problem;
use trilby_proxy_core::{
    access::ActorTypes,
    app_config_drift::{AppConfigDrift, Digest, deciding},
    endpoint::Destination,
    route, sources,
};
use trilby_runtime::{BoxError, chain};

use super::{balancer::Balancer, dispatcher::Delivered, failure::Failure};
use crate::{
    body::{Body, MAX_RESPONSE_BYTES, ReplayBody},
    headers,
    report::Report,
    upstream::Upstream,
};

/// Timeout for a configuration request to an endpoint.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Delay before failed requests are retried.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Maximum number of recorded requests. daprd makes two, and one for each input binding.
const MAX_REQUESTS: usize = 1_024;

/// daprd's requests for the app's configuration, keyed by path, and the digests of the responses.
#[derive(Debug)]
pub(super) struct AppConfig {
    balancer: Arc<Balancer>,
    upstream: Upstream,
    report: Report,
    /// True if the endpoints are Knative's ingress, which cannot address a single pod.
    is_knative: bool,
    requests: Mutex<BTreeMap<String, Parts>>,
    drift: Mutex<AppConfigDrift<String>>,
    recorded: Notify,
}

/// Records the outcome of one of daprd's requests when it is dropped, which includes a
/// cancellation.
struct Recording<'a> {
    config: &'a AppConfig,
    request: &'a Parts,
    /// `None` if the app itself has returned an error.
    digest: Option<Digest>,
}

/// A response with its whole body.
struct FullResponse {
    head: Head,
    bytes: Bytes,
    trailers: Option<HeaderMap>,
}

// === impl FullResponse ===

impl FullResponse {
    async fn read(response: Response<Incoming>) -> Result<Self, BoxError> {
        let (head, body) = response.into_parts();
        let body = Limited::new(body, MAX_RESPONSE_BYTES).collect().await?;
        Ok(Self {
            head,
            trailers: body.trailers().cloned(),
            bytes: body.to_bytes(),
        })
    }

    /// Returns the digest of the response to `request`, or `None` if the app returned an error.
    fn digest(&self, request: &Parts) -> Option<Digest> {
        let digest = digest(&self.head, &self.bytes, self.trailers.as_ref())?;
        let is_binding_query = sources::is_binding_query(request.method.as_str());
        Some(if is_binding_query {
            Digest::of_binding_query(self.head.status.as_u16())
        } else {
            digest
        })
    }

    fn into_response(self) -> Response<Body> {
        let trailers = self.trailers.map(Ok);
        let body = Full::new(self.bytes).with_trailers(async { trailers });
        Response::from_parts(self.head, Body::new(body))
    }
}

// === impl AppConfig ===

impl AppConfig {
    pub(super) fn new(
        balancer: Arc<Balancer>,
        upstream: Upstream,
        report: Report,
        is_knative: bool,
    ) -> Self {
        Self {
            balancer,
            upstream,
            report,
            is_knative,
            requests: Mutex::default(),
            drift: Mutex::default(),
            recorded: Notify::new(),
        }
    }

    /// Awaits the delivery of a request for the app's configuration, records its outcome, and
    /// returns the response for daprd. daprd does not repeat a request that has failed or timed
    /// out. Such a request is recorded as unanswered, so that daprd restarts when the app responds.
    pub(super) async fn record(
        &self,
        request: &Parts,
        delivery: impl Future<Output = Result<Delivered, Failure>>,
    ) -> Result<Response<Body>, Failure> {
        self.drift
            .lock()
            .forget_daprd(&request.uri.path().to_owned());
        let mut recording = Recording {
            config: self,
            request,
            digest: Some(Digest::UNANSWERED),
        };
        let delivered = delivery.await?;
        let is_from_app = !delivered.is_gateway_error();
        let read = self.read_config(delivered.permit.destination(), request, delivered.response);
        let response = read.await.map_err(Failure::Broken)?;
        if is_from_app {
            recording.digest = response.digest(request);
        }
        drop(recording);
        if !self.is_knative {
            let (path, status) = (request.uri.path(), response.head.status.as_u16());
            let sources = sources::declared(request.method.as_str(), path, status, &response.bytes);
            self.balancer
                .change_handlers(|handlers| handlers.record_daprd(path.to_owned(), sources));
        }
        Ok(response.into_response())
    }

    /// Reads an endpoint's response, without the actor types that the endpoint may not host.
    async fn read_config(
        &self,
        endpoint: Destination,
        request: &Parts,
        response: Response<Incoming>,
    ) -> Result<FullResponse, BoxError> {
        let mut response = FullResponse::read(response).await?;
        let actor_types = if self.is_knative {
            ActorTypes::Only(Arc::default())
        } else {
            self.balancer
                .read(|routing| routing.tunnels().actor_types(endpoint))
        };
        if request.uri.path() != route::CONFIG || actor_types == ActorTypes::All {
            return Ok(response);
        }
        let (config, removed) = actor_types.restrict_config(&response.bytes);
        if removed > 0 && self.is_knative {
            self.report.add(Problem::ActorsOnKnative);
        } else if removed > 0 {
            tracing::warn!(
                removed,
                "ignored actor types of a client; to let it host them, add them to spec.actorTypes of its ApiKey"
            );
        }
        response.bytes = config.into();
        response.head.headers.remove(CONTENT_LENGTH);
        response.head.headers.remove(CONTENT_ENCODING);
        Ok(response)
    }

    /// Replays daprd's configuration requests to every endpoint until `stopping` is canceled.
    /// Requests a restart of daprd when all endpoints agree on a new configuration.
    pub(super) async fn watch(&self, stopping: CancellationToken) {
        let mut changes = self.balancer.changes();
        loop {
            let ready = deciding(self.balancer.read(|routing| routing.pool().ready()));
            let polled = self.poll_all(&ready);
            let Some(is_complete) = stopping.run_until_cancelled(polled).await else {
                return;
            };
            let drift = self.drift.lock().drift(&ready);
            let is_postponed = self
                .balancer
                .read(|routing| routing.expects_replacing_client(Instant::now()));
            if let Some(drift) = drift
                && !is_postponed
            {
                self.report.request_restart(drift);
            }
            tokio::select! {
                () = stopping.cancelled() => return,
                // This cannot fail, because the balancer owns the sender.
                _ = changes.changed() => {}
                () = self.recorded.notified() => {}
                () = sleep(RETRY_INTERVAL), if !is_complete || is_postponed => {}
            }
        }
    }

    /// Sends the unanswered configuration requests to each endpoint in `ready`. Returns true if all
    /// of these endpoints responded.
    async fn poll_all(&self, ready: &[Destination]) -> bool {
        let missing = self.drift.lock().missing(ready);
        let mut is_complete = true;
        for (endpoint, path) in missing {
            let Some(parts) = self.requests.lock().get(&path).cloned() else {
                continue;
            };
            // Send the request twice, to detect apps that respond differently each time.
            let one = self.poll(endpoint, &parts).await;
            let other = self.poll(endpoint, &parts).await;
            let mut drift = self.drift.lock();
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

    async fn poll(&self, endpoint: Destination, parts: &Parts) -> Option<Digest> {
        let body = ReplayBody::without_content(&parts.headers);
        let request = async {
            let response = self.upstream.send(endpoint, parts.clone(), body).await?;
            let response = self.read_config(endpoint, parts, response).await?;
            let status = response.head.status;
            let failed = || format!("the app returned an error (HTTP status {status})").into();
            response.digest(parts).ok_or_else(failed)
        };
        let polled: Result<_, BoxError> = timeout(REQUEST_TIMEOUT, request)
            .await
            .unwrap_or_else(|elapsed| Err(elapsed.into()));
        if let Err(error) = &polled {
            tracing::debug!(%endpoint, path = parts.uri.path(), error = chain(&**error), "failed to read the app's configuration");
        }
        polled.ok()
    }
}

// === impl Recording ===

impl Drop for Recording<'_> {
    fn drop(&mut self) {
        let mut requests = self.config.requests.lock();
        let path = self.request.uri.path().to_owned();
        if let Some(digest) = self.digest
            && (requests.len() < MAX_REQUESTS || requests.contains_key(&path))
        {
            requests.insert(path.clone(), self.request.clone());
            self.config.drift.lock().record_daprd(path, digest);
            self.config.recorded.notify_one();
        }
    }
}

/// Returns the digest of a response, or `None` if the app returned an error.
fn digest(head: &Head, bytes: &Bytes, trailers: Option<&HeaderMap>) -> Option<Digest> {
    if !headers::is_grpc(&head.headers) {
        // Some servers respond with 501 to a method that they have no handler for.
        let succeeded =
            !head.status.is_server_error() || head.status == StatusCode::NOT_IMPLEMENTED;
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
