//! The limits on the headers of all servers and clients in this process.
//!
//! They are at least as high as daprd's, so that daprd refuses a request first, with its own error.
//! They are not much higher, because hyper also lets a stalled HTTP/1.1 body fill that many bytes.

use std::sync::atomic::{AtomicU32, Ordering};

use hyper_util::{client::legacy, rt::TokioExecutor, server::conn::auto};

use crate::metrics::Side;

/// daprd's `--read-buffer-size`, in bytes. A process serves one daprd, so it has one value.
static READ_BUFFER: AtomicU32 = AtomicU32::new(4 << 10);

/// The lowest limit on the headers of an API call, in bytes. daprd's gRPC server has the same.
const MIN_API_BYTES: u32 = 64 << 10;
/// The lowest limit on the headers of a call to the app, in bytes. A broker's metadata becomes headers,
/// and daprd does not limit it.
const MIN_APP_BYTES: u32 = 384 << 10;
/// Room for the headers that daprd and the proxy add, in bytes.
const ADDED_BYTES: u32 = 16 << 10;
/// The limit of daprd's gRPC client on the headers or the trailers of a response, in bytes.
const HTTP2_RESPONSE_BYTES: u32 = 16 << 20;
/// The bytes that Go's HTTP server accepts beyond its limit.
const GO_SLACK_BYTES: u32 = 4 << 10;
/// Length of a short header, such as `x-a: 1` with its line break.
const SHORT_HEADER_BYTES: u32 = 8;
/// Maximum number of HTTP/1.1 headers. hyper allocates room for all of them for each message.
const MAX_COUNT: u32 = 4_000;

/// Raises the limits for a daprd with this `--read-buffer-size`. It affects only later connections.
pub fn allow(read_buffer: u32) {
    READ_BUFFER.fetch_max(read_buffer, Ordering::Relaxed);
}

pub(crate) fn apply_to_server(builder: &mut auto::Builder<TokioExecutor>, side: Side) {
    let bytes = bytes(side);
    builder
        .http1()
        .max_buf_size(bytes as usize)
        .max_headers(count());
    builder.http2().max_header_list_size(bytes);
}

/// A client's limits apply to responses. daprd limits those of an HTTP/1.1 app like an API call.
pub(crate) fn apply_to_client(builder: &mut legacy::Builder) {
    let bytes = bytes(Side::Api);
    builder
        .http1_max_buf_size(bytes as usize)
        .http1_max_headers(count())
        .http2_max_header_list_size(bytes.max(HTTP2_RESPONSE_BYTES));
}

fn bytes(side: Side) -> u32 {
    let lowest = match side {
        Side::Api => MIN_API_BYTES,
        Side::App => MIN_APP_BYTES,
    };
    let read_buffer = READ_BUFFER.load(Ordering::Relaxed);
    read_buffer.max(lowest).saturating_add(ADDED_BYTES)
}

fn count() -> usize {
    let read_buffer = READ_BUFFER.load(Ordering::Relaxed);
    let count = read_buffer.saturating_add(GO_SLACK_BYTES) / SHORT_HEADER_BYTES;
    count.min(MAX_COUNT) as usize
}
