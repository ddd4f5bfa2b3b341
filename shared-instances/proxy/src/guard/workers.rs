//! Closes the stream of a workflow worker without a relay when its replica drains.
//!
//! From then on, the worker's results reach other replicas, and those have no worker until it
//! reconnects. The stream closes with the status OK, because the JavaScript SDK stops after an error.

use std::{sync::Arc, time::Duration};

use futures::{FutureExt, future::join, stream};
use http::Response;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::{
    body::Body,
    messages::{self, Messages},
    replicas::{Replicas, Sent},
    response::{self, GRPC_STATUS, grpc_success},
    server::DRAIN_MAX_AGE,
};

/// Interval at which a draining replica looks for another one that is ready.
const PEER_INTERVAL: Duration = Duration::from_millis(200);

/// Returns the response of `sent`, which ends once the replica drains and another one is ready.
pub(super) async fn until_drained(
    sent: impl Future<Output = Sent>,
    draining: CancellationToken,
    replicas: Arc<Replicas>,
) -> Sent {
    let drained = async move {
        // A worker that has reconnected to this replica would otherwise do so again at once.
        join(draining.cancelled(), sleep(DRAIN_MAX_AGE)).await;
        while replicas.ready_peers().is_empty() {
            sleep(PEER_INTERVAL).await;
        }
    };
    let mut drained = drained.boxed();
    // daprd sends the head with the first work item.
    let response = tokio::select! {
        response = sent => response?,
        () = &mut drained => {
            let mut response = response::grpc(Body::empty());
            response.headers_mut().extend(grpc_success());
            return Ok(response);
        }
    };
    if response.headers().contains_key(GRPC_STATUS) {
        return Ok(response);
    }
    let (head, body) = response.into_parts();
    let items = stream::unfold(Some((Messages::new(body), drained)), async |open| {
        let (mut items, mut drained) = open?;
        let trailers = tokio::select! {
            item = items.next() => match item {
                Some(item) => return Some((Ok(item), Some((items, drained)))),
                None => items.status(),
            },
            () = &mut drained => grpc_success(),
        };
        Some((Err(trailers), None))
    });
    Ok(Response::from_parts(head, messages::body(items)))
}
