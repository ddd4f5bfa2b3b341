//! HTTP/1.1 for ports whose callers nobody knows: webhooks, probes, metrics.

use std::{convert::Infallible, sync::Arc, time::Duration};

use axum::{
    Router,
    body::Body,
    extract::{ConnectInfo, Request},
    http::StatusCode,
    response::{IntoResponse, Response},
};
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

use crate::{Accept, Client, Quota, Share, Source};

/// All headers of a request; hyper's own bound is 400 KiB for each connection.
const HEADERS: usize = 16 * 1024;
/// From the headers to the end of the body. The API server is near, and has it whole.
const BODY: Duration = Duration::from_secs(10);
/// The API server waits no longer for a webhook.
const ANSWER: Duration = Duration::from_secs(30);
/// Answers under way get this long when the process stops.
const GRACE: Duration = Duration::from_secs(5);
/// A body up to this size waits for no other.
const SMALL: u64 = 64 * 1024;
/// Larger bodies in memory at once, of which each source has one.
const LARGE_AT_ONCE: usize = 4;

/// What the connections of a port share.
struct Server {
    router: Router,
    largest_body: usize,
    large: Semaphore,
    large_of: Quota<Source>,
}

/// Held while a large body is in memory.
type Room<'s> = (Share<Source>, Option<SemaphorePermit<'s>>);

/// Serves `router` until `stopping`, and lets answers under way end.
///
/// A handler gets a request when its body has arrived, of up to `largest_body` bytes, with the
/// caller's address as [`ConnectInfo`].
pub async fn serve(
    mut listener: impl Accept,
    router: Router,
    largest_body: usize,
    stopping: impl Future<Output = ()>,
) {
    let server = Arc::new(Server {
        router,
        largest_body,
        large: Semaphore::new(LARGE_AT_ONCE),
        large_of: Quota::new(1),
    });
    let (mut connections, graceful) = (JoinSet::new(), GracefulShutdown::new());
    let mut stopping = std::pin::pin!(stopping);
    loop {
        tokio::select! {
            (io, client) = listener.accept() => {
                let server = Arc::clone(&server);
                let answer = move |request| Arc::clone(&server).answer(client.clone(), request);
                let connection = http1().serve_connection(TokioIo::new(io), service_fn(answer));
                connections.spawn(graceful.watch(connection));
            }
            Some(_) = connections.join_next() => {}
            () = &mut stopping => break,
        }
    }
    drop(listener);
    if timeout(GRACE, graceful.shutdown()).await.is_err() {
        tracing::debug!("some connections did not end in time");
    }
}

fn http1() -> Builder {
    let mut builder = Builder::new();
    // The connection itself ends when its client takes too long.
    builder.header_read_timeout(None).max_buf_size(HEADERS);
    builder
}

// === impl Server ===

impl Server {
    async fn answer(
        self: Arc<Self>,
        client: Client,
        request: Request<Incoming>,
    ) -> Result<Response, Infallible> {
        let (mut parts, body) = request.into_parts();
        let _room = self.room(&client, &body).await;
        let body = match timeout(BODY, self.read(body)).await {
            Ok(Ok(body)) => body,
            Ok(Err(status)) => return Ok(status.into_response()),
            Err(_) => return Ok(StatusCode::REQUEST_TIMEOUT.into_response()),
        };
        parts.extensions.insert(ConnectInfo(client.address()));
        let _call = client.call();
        let answer = self
            .router
            .clone()
            .oneshot(Request::from_parts(parts, body));
        let answered = timeout(ANSWER, answer).await;
        answered.unwrap_or_else(|_| Ok(StatusCode::GATEWAY_TIMEOUT.into_response()))
    }

    /// Waits until a body of this size may be in memory.
    async fn room(&self, client: &Client, body: &Incoming) -> Option<Room<'_>> {
        if body.size_hint().upper().is_some_and(|size| size <= SMALL) {
            return None;
        }
        // In this order, so that a source with many large bodies waits for itself alone.
        let share = self.large_of.take(client.source()).await;
        Some((share, self.large.acquire().await.ok()))
    }

    async fn read(&self, body: Incoming) -> Result<Body, StatusCode> {
        if body.size_hint().lower() > self.largest_body as u64 {
            return Err(StatusCode::PAYLOAD_TOO_LARGE);
        }
        let body = Limited::new(body, self.largest_body).collect().await;
        let body = body.map_err(|error| {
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
