//! Limits how many workflow results a key sends to daprd at once.
//!
//! SDKs never send a result again, so a result waits for a slot without a deadline of its own. The
//! wait is bounded through the results that hold the slots instead.

use std::{
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};

use bytes::Bytes;
use hyper::body::{Body as HttpBody, Frame, SizeHint};
use tokio::time::{Sleep, sleep};
use tokio_util::sync::CancellationToken;
use tower::ServiceExt;

use super::{
    keys::Key,
    limit::Admitted,
    rejected::{READ_TIMEOUT, Rejected},
    service::{Outcome, Stack},
    state::Hosted,
};
use crate::body::Body;

/// The body of a result that holds a slot.
struct Upload {
    body: Body,
    key: Arc<Key>,
    /// Runs only while the proxy waits for the client, and not while it waits for daprd.
    idle: Option<Pin<Box<Sleep>>>,
    /// Canceled if no data has arrived for [`READ_TIMEOUT`], and the key has no free slot.
    stalled: CancellationToken,
}

/// Lets a worker's result wait for a slot of its key. The result keeps the slot until daprd responds,
/// or until its upload stalls. A client that does not read the response therefore holds no slot.
pub(super) async fn queue_results(
    _: Arc<Hosted>,
    mut request: Admitted,
    inner: Stack<Admitted>,
) -> Outcome {
    if !request.permit.is_result() {
        return inner.oneshot(request).await;
    }
    let key = request.permit.key.clone();
    if key.result_slots.available_permits() == 0 {
        tracing::debug!("a workflow result waits for other results of its API key");
    }
    // This cannot fail, because the semaphore is never closed.
    let _slot = key.result_slots.acquire().await;
    let stalled = CancellationToken::new();
    request.http = request.http.map(|body| {
        Body::new(Upload {
            body,
            key: key.clone(),
            idle: None,
            stalled: stalled.clone(),
        })
    });
    let outcome = stalled.run_until_cancelled(inner.oneshot(request)).await;
    match outcome {
        Some(Ok(response)) => Ok(response),
        // A stall also aborts the request's body, which would look like a failure of daprd.
        Some(Err(rejected)) if !stalled.is_cancelled() => Err(rejected),
        _ => Err(Rejected::too_slow()),
    }
}

// === impl Upload ===

impl HttpBody for Upload {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let this = self.get_mut();
        if let Poll::Ready(frame) = Pin::new(&mut this.body).poll_frame(context) {
            this.idle = None;
            return Poll::Ready(frame);
        }
        loop {
            let idle = this
                .idle
                .get_or_insert_with(|| Box::pin(sleep(READ_TIMEOUT)));
            ready!(idle.as_mut().poll(context));
            this.idle = None;
            // While a slot is free, the upload delays no other result, and its link may recover.
            if this.key.result_slots.available_permits() == 0 {
                this.stalled.cancel();
                return Poll::Ready(Some(Err(axum::Error::new("the upload has stalled"))));
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
