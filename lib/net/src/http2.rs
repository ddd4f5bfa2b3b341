//! Builds every HTTP/2 client and server, so that no stream of small messages closes a connection.
//!
//! The h2 library charges each unread DATA frame of less than 256 bytes to a budget, and closes the
//! connection when the budget is used up. gRPC sends one frame for each message. hyper has no setting
//! for the budget, which is half of the connection's flow control window (h2:
//! `src/proto/streams/counts.rs`).
//!
//! [`Windows`] therefore makes the connection's window so large that the budget covers the messages
//! that the streams' windows admit. Only the streams' windows limit the unread data, as in gRPC for
//! Go. The lint `disallowed_methods` rejects any other builder.
#![expect(
    clippy::disallowed_methods,
    reason = "this module wraps the builders that the lint rejects"
)]

use hyper::client::conn;
use hyper_util::{
    client::legacy,
    rt::{TokioExecutor, TokioTimer},
    server::conn::auto,
};
use tonic::transport::{self, Endpoint, Server};

/// The memory that h2 assumes for one unread frame, in bytes.
const FRAME_COST: u64 = 256;
/// Size of an empty gRPC message, in bytes (gRPC over HTTP2, Length-Prefixed-Message).
const MIN_MESSAGE_BYTES: u64 = 5;
/// Largest flow control window, in bytes (RFC 9113, section 6.9.1).
const MAX_WINDOW: u32 = (1 << 31) - 1;

/// The flow control windows for the data that one side of a connection receives.
///
/// A stream whose reader pauses holds at most `stream_bytes` of data, and 256 bytes for each of its
/// messages. At the largest connection window, the budget covers four million unread messages.
#[derive(Clone, Copy, Debug)]
pub struct Windows {
    /// The window of each stream, in bytes. A stream transfers at most this much in one round trip.
    pub stream_bytes: u32,
    /// Maximum number of concurrent streams that a server accepts on one connection.
    pub streams: u32,
    /// Number of streams on which the peer may send more than one message.
    pub message_streams: u32,
}

// === impl Windows ===

impl Windows {
    /// The windows of a client of a trusted server.
    pub const CLIENT: Self = Self::streaming(2 << 20, 100);

    /// Returns the windows for a connection on which every stream may carry many messages.
    pub const fn streaming(stream_bytes: u32, streams: u32) -> Self {
        Self {
            stream_bytes,
            streams,
            message_streams: streams,
        }
    }

    /// Returns a builder of pooled clients for HTTP/1.1 and HTTP/2.
    pub fn client(self) -> legacy::Builder {
        let mut builder = legacy::Client::builder(TokioExecutor::new());
        builder
            .timer(TokioTimer::new())
            .pool_timer(TokioTimer::new())
            .http2_initial_stream_window_size(self.stream_bytes)
            .http2_initial_connection_window_size(self.connection_bytes());
        builder
    }

    /// Returns a builder of the client side of one HTTP/2 connection.
    pub fn client_connection(self) -> conn::http2::Builder<TokioExecutor> {
        let mut builder = conn::http2::Builder::new(TokioExecutor::new());
        builder
            .initial_stream_window_size(self.stream_bytes)
            .initial_connection_window_size(self.connection_bytes());
        builder
    }

    /// Returns a builder of the server side of connections that use HTTP/1.1 or HTTP/2.
    pub fn server(self) -> auto::Builder<TokioExecutor> {
        let mut builder = auto::Builder::new(TokioExecutor::new());
        builder
            .http2()
            .timer(TokioTimer::new())
            .max_concurrent_streams(self.streams)
            .initial_stream_window_size(self.stream_bytes)
            .initial_connection_window_size(self.connection_bytes());
        builder
    }

    /// Returns a builder of a gRPC server. For untrusted clients, use [`grpc`](crate::grpc()).
    pub fn grpc_server(self) -> Server {
        Server::builder()
            .max_concurrent_streams(self.streams)
            .initial_stream_window_size(self.stream_bytes)
            .initial_connection_window_size(self.connection_bytes())
    }

    fn connection_bytes(self) -> u32 {
        let messages_per_stream = u64::from(self.stream_bytes) / MIN_MESSAGE_BYTES;
        let frames =
            u64::from(self.streams) + u64::from(self.message_streams) * messages_per_stream;
        let bytes = u32::try_from(frames.saturating_mul(2 * FRAME_COST)).unwrap_or(MAX_WINDOW);
        bytes.max(self.stream_bytes).min(MAX_WINDOW)
    }
}

/// Returns the gRPC endpoint at `url`, with the windows [`Windows::CLIENT`].
///
/// # Errors
/// Fails if the URL is invalid.
pub fn endpoint(url: impl Into<String>) -> Result<Endpoint, transport::Error> {
    Ok(Endpoint::from_shared(url.into())?
        .initial_stream_window_size(Windows::CLIENT.stream_bytes)
        .initial_connection_window_size(Windows::CLIENT.connection_bytes()))
}
