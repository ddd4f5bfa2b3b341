//! Sends a call to all replicas, and returns the response of one in which the call has succeeded.

use std::{future::ready, net::SocketAddr};

use futures::future::{join, join_all};
use http::{Response, request::Parts};
use http_body_util::{BodyExt, Full, Limited};
use tokio::time::timeout;
use trilby_proxy_core::affinity;

use super::{PEER_TIMEOUT, Replicas, Sent};
use crate::{
    body::{Body, MAX_RESPONSE_BYTES, ReplayBody},
    headers,
    response::GRPC_STATUS,
    upstream::SendError,
};

/// Maximum size of a request that is sent to every replica, in bytes. It is daprd's default limit.
const MAX_BROADCAST_BYTES: usize = 4 << 20;

/// The response of one replica.
enum Outcome {
    Succeeded(Response<Body>),
    Failed(Sent),
}

// === impl Replicas ===

impl Replicas {
    pub(super) async fn broadcast(&self, parts: Parts, body: ReplayBody) -> Sent {
        let read = body.repeatable(MAX_BROADCAST_BYTES).await;
        let Some(body) = read.map_err(|error| SendError::Broken(error.into()))? else {
            return self.handle_locally(parts, body).await;
        };
        let local = Outcome::of(self.handle_locally(parts.clone(), body.clone()));
        let send = async |peer: SocketAddr| {
            let sent = self.peer_client.send(peer, &parts, body.clone());
            match timeout(PEER_TIMEOUT, Outcome::of(sent)).await {
                Ok(Outcome::Succeeded(response)) => Some(response),
                _ => None,
            }
        };
        let peers = join_all(self.peers().into_iter().map(|peer| send(peer.address)));
        match join(local, peers).await {
            (Outcome::Succeeded(response), _) => Ok(response),
            (Outcome::Failed(own), peers) => peers.into_iter().flatten().next().map_or(own, Ok),
        }
    }
}

// === impl Outcome ===

impl Outcome {
    async fn of(sent: impl Future<Output = Sent>) -> Self {
        match sent.await {
            Ok(response) if !has_succeeded(&response) => Self::Failed(Ok(response)),
            Ok(response) if headers::is_grpc(response.headers()) => {
                Self::of_message(response).await
            }
            Ok(response) => Self::Succeeded(response),
            Err(error) => Self::Failed(Err(error)),
        }
    }

    async fn of_message(response: Response<Body>) -> Self {
        let (parts, body) = response.into_parts();
        let collected = match Limited::new(body, MAX_RESPONSE_BYTES).collect().await {
            Ok(collected) => collected,
            Err(error) => return Self::Failed(Err(SendError::Broken(error))),
        };
        let trailers = collected.trailers().cloned();
        let message = collected.to_bytes();
        let is_refusal = affinity::is_refusal(&message);
        let body = Full::new(message).with_trailers(ready(trailers.map(Ok)));
        let response = Response::from_parts(parts, Body::new(body));
        if is_refusal {
            Self::Failed(Ok(response))
        } else {
            Self::Succeeded(response)
        }
    }
}

/// Returns true unless the head of a response shows an error. gRPC reports the error of a unary call
/// in the head.
pub(super) fn has_succeeded(response: &Response<Body>) -> bool {
    let grpc_status = response.headers().get(GRPC_STATUS);
    response.status().is_success() && grpc_status.is_none_or(|status| status == "0")
}
