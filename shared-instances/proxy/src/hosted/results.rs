//! Limits how many workflow results a key sends to daprd at once.
//!
//! SDKs never send a result again, so no timeout aborts a result that waits or is being uploaded. The
//! keepalive of the connection frees the slots of a dead client. A live client that stalls its
//! uploads delays only the results of its own key.

use std::sync::Arc;

use tower::ServiceExt;

use super::{
    limit::Admitted,
    service::{Outcome, Stack},
    state::Hosted,
};

/// Lets a worker's result wait for a slot of its key. The result keeps the slot until daprd responds.
/// A client that does not read the response therefore holds no slot.
pub(super) async fn queue_results(
    _: Arc<Hosted>,
    request: Admitted,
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
    inner.oneshot(request).await
}
