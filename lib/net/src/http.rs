//! An HTTP/1.1 server for ports with unauthenticated clients: webhooks, probes and metrics.

use std::{error::Error, sync::Arc, time::Duration};

use axum::{
    Router,
    body::Body,
    extract::{ConnectInfo, Request},
    http::StatusCode,
    response::{IntoResponse, Response},
};
use futures::TryFutureExt;
use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::{
    body::{Body as _, Incoming},
    server::conn::http1::Builder,
    service::service_fn,
};
use hyper_util::{rt::TokioIo, server::graceful::GracefulShutdown};
use tokio::{
    sync::{Semaphore, SemaphorePermit},
    task::JoinSet,
    time::timeout,
};
use tower::ServiceExt;
use tracing::Instrument;

use crate::{Accept, Client, Quota, Share, SourceAddress};

/// Maximum total size of a request's headers, in bytes. hyper's default is 400 KiB per connection.
const MAX_HEADER_BYTES: usize = 16 * 1024;
/// Timeout for reading a request body. The timeout is short because the client is the Kubernetes
/// API server. That server is nearby and can send the whole body at once.
const BODY_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for a handler to respond. The API server never waits longer than this for a webhook.
const HANDLER_TIMEOUT: Duration = Duration::from_secs(30);
/// Clients choose the path, so only this many of its bytes appear in logs.
const MAX_LOGGED_PATH_BYTES: usize = 128;
/// Time that in-flight requests get to complete during shutdown.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum size of a request body that counts as small, in bytes. Small bodies are read without
/// waiting for other requests.
const MAX_SMALL_BODY_BYTES: u64 = 64 * 1024;
/// Maximum number of large request bodies in memory at a time. Each source address is limited to
/// one large body at a time.
const MAX_LARGE_BODIES: usize = 4;

/// State shared by all connections of a port.
struct Server {
    router: Router,
    max_body_bytes: usize,
    large: Semaphore,
    large_per_source: Quota<SourceAddress>,
}

/// The permits that a request holds while its large body is in memory.
type BodyPermits<'s> = (Share<SourceAddress>, Option<SemaphorePermit<'s>>);

/// Serves `router` until `stopping` completes, then gives in-flight requests 5 seconds to finish.
///
/// A handler is called once the whole request body has arrived. Bodies may be up to
/// `max_body_bytes` long. The client's address is available as [`ConnectInfo`]. The handler
/// runs in a span that identifies the path and the client. An error status is logged at the debug
/// level.
pub async fn serve(
    mut listener: impl Accept,
    router: Router,
    max_body_bytes: usize,
    stopping: impl Future<Output = ()>,
) {
    let server = Arc::new(Server {
        router,
        max_body_bytes,
        large: Semaphore::new(MAX_LARGE_BODIES),
        large_per_source: Quota::new(1),
    });
    let mut connections = JoinSet::new();
    let graceful = GracefulShutdown::new();
    let mut stopping = std::pin::pin!(stopping);
    loop {
        tokio::select! {
            (io, client) = listener.accept() => {
                let server = Arc::clone(&server);
                let peer = client.address();
                let handle = move |request| Arc::clone(&server).handle(client.clone(), request);
                let connection = http1().serve_connection(TokioIo::new(io), service_fn(handle));
                connections.spawn(graceful.watch(connection).inspect_err(move |error| {
                    tracing::debug!(%peer, error = error as &dyn Error, "connection failed");
                }));
            }
            Some(_) = connections.join_next() => {}
            () = &mut stopping => break,
        }
    }
    drop(listener);
    if timeout(SHUTDOWN_TIMEOUT, graceful.shutdown())
        .await
        .is_err()
    {
        tracing::debug!("timed out waiting for connections to close");
    }
}

fn http1() -> Builder {
    let mut builder = Builder::new();
    // The socket already enforces a timeout on slow clients.
    builder
        .header_read_timeout(None)
        .max_buf_size(MAX_HEADER_BYTES);
    builder
}

// === impl Server ===

impl Server {
    async fn handle(
        self: Arc<Self>,
        client: Client,
        request: Request<Incoming>,
    ) -> Result<Response, !> {
        // The span omits the query, which can contain credentials.
        let path = request.uri().path();
        let path = &path[..path.floor_char_boundary(MAX_LOGGED_PATH_BYTES)];
        let span = tracing::info_span!("request", path, peer = %client.address());
        let response = self
            .respond(&client, request)
            .instrument(span.clone())
            .await;
        let status = response.status();
        if status.is_client_error() || status.is_server_error() {
            tracing::debug!(parent: &span, status = status.as_u16(), "request failed");
        }
        Ok(response)
    }

    async fn respond(&self, client: &Client, request: Request<Incoming>) -> Response {
        let (mut parts, body) = request.into_parts();
        let _permits = self.reserve_memory(client, &body).await;
        let body = match timeout(BODY_TIMEOUT, self.read(body)).await {
            Ok(Ok(body)) => body,
            Ok(Err(status)) => return status.into_response(),
            Err(_) => return StatusCode::REQUEST_TIMEOUT.into_response(),
        };
        parts.extensions.insert(ConnectInfo(client.address()));
        let _call = client.call();
        let request = Request::from_parts(parts, body);
        match timeout(HANDLER_TIMEOUT, self.router.clone().oneshot(request)).await {
            Ok(Ok(response)) => response,
            Err(_) => StatusCode::GATEWAY_TIMEOUT.into_response(),
        }
    }

    /// Waits until there is memory for a large request body. Returns `None` immediately if the body
    /// is small.
    async fn reserve_memory(&self, client: &Client, body: &Incoming) -> Option<BodyPermits<'_>> {
        if body
            .size_hint()
            .upper()
            .is_some_and(|size| size <= MAX_SMALL_BODY_BYTES)
        {
            return None;
        }
        // Take the per-source permit first, so that a source with many large bodies only delays
        // itself.
        let share = self.large_per_source.take(client.source()).await;
        Some((share, self.large.acquire().await.ok()))
    }

    async fn read(&self, body: Incoming) -> Result<Body, StatusCode> {
        if body.size_hint().lower() > self.max_body_bytes as u64 {
            return Err(StatusCode::PAYLOAD_TOO_LARGE);
        }
        let body = Limited::new(body, self.max_body_bytes).collect().await;
        let body = body.map_err(|error| {
            tracing::debug!(%error, "failed to read request body");
            let is_too_large = error.is::<LengthLimitError>();
            if is_too_large {
                StatusCode::PAYLOAD_TOO_LARGE
            } else {
                StatusCode::BAD_REQUEST
            }
        })?;
        Ok(body.to_bytes().into())
    }
}
