//! The endpoint at which `trilby scheduler` reaches a scheduler replica or the backup service.

use std::{
    io,
    net::Ipv4Addr,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context, Result};
use futures::Stream;
use tokio::io::{AsyncRead, AsyncWrite};
use tonic::{service::Routes, transport::server::Connected};
use trilby_identity::{Connection, Listener};
use trilby_net::{CallLimit, http2::Windows};
use trilby_runtime::Process;

use crate::MAX_MESSAGE_BYTES;

/// The loopback port of the endpoint in the pods that the Helm chart creates.
pub const PORT: u16 = 50009;

/// Maximum number of calls in flight per method. Further calls wait for up to [`CALL_TIMEOUT`].
const MAX_CALLS: usize = 8;
const CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// Each call has one request. The window of a stream holds a typical batch of jobs.
const WINDOWS: Windows = Windows {
    stream_bytes: 2 * 1024 * 1024,
    streams: 1_000,
    message_streams: 0,
};

/// Returns the socket of the endpoint of a `trilby server` that has this data directory.
pub fn socket(data_dir: &Path) -> PathBuf {
    data_dir.join("run/admin.sock")
}

/// Returns the file that contains the ID of the current pause, for a scheduler that serves the endpoint
/// on `socket`. The file exists only while that scheduler is paused.
pub fn pause_file(socket: &Path) -> PathBuf {
    socket.with_file_name("pause")
}

/// Listens on a port of the loopback interface.
///
/// # Errors
/// Fails if the port is in use.
pub async fn listen(port: u16) -> Result<impl Stream<Item = io::Result<Connection>> + use<>> {
    let listener = Listener::bind(&[(Ipv4Addr::LOCALHOST, port).into()], None).await;
    let listener = listener.with_context(|| format!("failed to listen on --admin-port {port}"))?;
    Ok(listener.incoming())
}

/// Serves `routes` until the process stops. Calls in progress do not delay the shutdown, because
/// every command can be repeated.
pub fn serve<Io: AsyncRead + AsyncWrite + Connected + Unpin + Send + 'static>(
    process: &Process,
    incoming: impl Stream<Item = io::Result<Io>> + Send + 'static,
    routes: Routes,
) {
    let limit = CallLimit::new(MAX_CALLS, CALL_TIMEOUT).with_request_bytes(2 * MAX_MESSAGE_BYTES);
    let served = trilby_net::grpc(limit, WINDOWS)
        .add_routes(routes)
        .serve_with_incoming(incoming);
    let stopping = process.stopping();
    process.spawn("admin", async move {
        let served = stopping.run_until_cancelled(served).await;
        served.transpose().map(drop)
    });
}
