//! A gRPC server that limits the resources available to untrusted clients on the pod network.

use std::time::Duration;

use axum::http::Request;
use tonic::transport::Server;
use tower::layer::util::{Identity, Stack};
use tracing::{Span, field};

use crate::{CallLimit, Peer};

/// Interval between HTTP/2 pings, which detect clients that disappeared without closing their
/// connection. The calls of such a client are then canceled.
const PING_INTERVAL: Duration = Duration::from_mins(1);
const PING_TIMEOUT: Duration = Duration::from_secs(20);
/// Sizes of the HTTP/2 flow control windows per call and per connection, in bytes. Small windows
/// are enough, because requests are small. Small windows also save memory, because the server must
/// buffer all data that it has received but not yet read.
const STREAM_WINDOW: u32 = 16 * 1024;
const CONNECTION_WINDOW: u32 = 64 * 1024;
/// Maximum number of calls per connection, including calls that are waiting for the [`CallLimit`].
const MAX_CALLS_PER_CONNECTION: u32 = 1000;

/// Returns a gRPC server builder that applies `limit` to every caller and keeps the memory per
/// connection low. Each call runs in a span that identifies its method and its caller.
pub fn grpc(limit: CallLimit) -> Server<Stack<CallLimit, Identity>> {
    Server::builder()
        .http2_keepalive_interval(Some(PING_INTERVAL))
        .http2_keepalive_timeout(Some(PING_TIMEOUT))
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .max_concurrent_streams(MAX_CALLS_PER_CONNECTION)
        .trace_fn(rpc_span)
        .layer(limit)
}

fn rpc_span(request: &Request<()>) -> Span {
    let peer = request.extensions().get::<Peer>();
    tracing::info_span!(
        "rpc",
        method = request.uri().path(),
        peer = peer.map(Peer::address).map(field::display),
        peer_id = peer.and_then(Peer::spiffe_id).map(field::display),
    )
}
