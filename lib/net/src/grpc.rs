//! gRPC for callers on the pod network.

use std::time::Duration;

use tonic::transport::Server;
use tower::layer::util::{Identity, Stack};

use crate::CallLimit;

/// A client that went without a word is noticed after this, and its calls end.
const PING_EVERY: Duration = Duration::from_mins(1);
const PING_TIMEOUT: Duration = Duration::from_secs(20);
/// What a client may send ahead on one call, and on all of a connection. Requests are small; what
/// is sent ahead is memory.
const STREAM_WINDOW: u32 = 16 * 1024;
const CONNECTION_WINDOW: u32 = 64 * 1024;
/// Calls of one connection, with those that wait for the limit.
const CALLS_OF_CONNECTION: u32 = 1000;

/// A server whose callers have no more under way than `limit` says, and take little memory each.
pub fn grpc(limit: CallLimit) -> Server<Stack<CallLimit, Identity>> {
    Server::builder()
        .http2_keepalive_interval(Some(PING_EVERY))
        .http2_keepalive_timeout(Some(PING_TIMEOUT))
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .max_concurrent_streams(CALLS_OF_CONNECTION)
        .layer(limit)
}
