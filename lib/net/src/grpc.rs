//! A gRPC server that limits the resources available to untrusted clients on the pod network.

use std::time::Duration;

use axum::http::Request;
use tonic::transport::Server;
use tower::layer::util::{Identity, Stack};
use tracing::Span;

use crate::{CallLimit, Peer, http2::Windows};

/// Interval between HTTP/2 pings, which detect clients that disappeared without closing their
/// connection. The calls of such a client are then canceled.
const PING_INTERVAL: Duration = Duration::from_mins(1);
const PING_TIMEOUT: Duration = Duration::from_secs(20);

/// Returns a gRPC server builder that applies `limit` to every caller. Each call runs in a span that
/// identifies its method and its caller. A status other than `OK` is logged at the debug level.
///
/// The streams of `windows` include the calls that are waiting for the limit. Choose small windows
/// where requests are small, because the server buffers all data that it has not read yet.
pub fn grpc(limit: CallLimit, windows: Windows) -> Server<Stack<CallLimit, Identity>> {
    windows
        .grpc_server()
        .http2_keepalive_interval(Some(PING_INTERVAL))
        .http2_keepalive_timeout(Some(PING_TIMEOUT))
        .trace_fn(rpc_span)
        .layer(limit)
}

fn rpc_span(request: &Request<()>) -> Span {
    let peer = request.extensions().get::<Peer>().map(Peer::labels);
    tracing::info_span!(
        "rpc",
        method = request.uri().path(),
        peer = peer.map(|peer| peer.address.as_str()),
        peer_id = peer.and_then(|peer| peer.spiffe_id.as_deref()),
    )
}
