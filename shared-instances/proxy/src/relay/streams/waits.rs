//! Repeats a call that waits for a workflow when the relay leaves its replica. Such a call can last for
//! days, and changes nothing.

use http::{Response, request::Parts};
use tokio::time::{Instant, timeout};
use trilby_proxy_core::failover::SILENCE;

use super::{MAX_ID_BYTES, Streams};
use crate::{
    body::{Body, GuardedBody, ReplayBody},
    relay::{failure, replicas::INSTANCE_WAIT},
    response::GRPC_STATUS,
    upstream::{Pool, SendError},
};

impl Streams {
    /// Returns `None` if the request is too large to repeat. Its body is then still whole.
    pub(super) async fn wait(
        &self,
        pool: &Pool,
        parts: &Parts,
        body: &ReplayBody,
    ) -> Option<Response<Body>> {
        let body = body.repeatable(MAX_ID_BYTES).await.ok()??;
        let failed = |error: &_| failure(error, &self.replicas.service(), true);
        while let Some(replica) = self.replicas.current(Instant::now() + INSTANCE_WAIT).await {
            let sent = tokio::select! {
                sent = pool.send_returnable(replica.address, parts, &body) => sent,
                () = replica.left() => continue,
            };
            let is_interrupted = sent.as_ref().map_or(true, |response| {
                let status = response.headers().get(GRPC_STATUS);
                status.is_some_and(|status| status == "1" || status == "14")
            });
            // The call can notice the loss of a daprd before the heartbeats do.
            if is_interrupted && timeout(SILENCE, replica.left()).await.is_ok() {
                continue;
            }
            return Some(match sent {
                Ok(response) => response.map(|body| GuardedBody::boxed(body, replica)),
                Err(error) => failed(&error),
            });
        }
        Some(failed(&SendError::NotSent))
    }
}
