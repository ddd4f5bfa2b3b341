//! The gRPC server, including keepalive and graceful shutdown.

use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use futures::Stream;
use rustls::ServerConfig;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_util::sync::CancellationToken;
use tonic::transport::server::Connected;
use trilby_config::listen::ListenAddressError;
use trilby_identity::Listener;
use trilby_net::{CallLimit, http2::Windows};

use crate::{flags::Keepalive, rpc::Rpc};

/// The maximum number of concurrent streams per app. Each sidecar has one stream, or two while it
/// reconnects.
const MAX_STREAMS_PER_APP: usize = 10_000;
/// A sidecar sends its reports and acknowledgments on one stream.
const WINDOWS: Windows = Windows {
    stream_bytes: 16 * 1024,
    streams: 1_000,
    message_streams: 1,
};

/// How long connections may take to close during shutdown. Without this limit, a client that stops
/// reading would delay the shutdown.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(3);

/// The reason why the gRPC server could not start, or stopped with an error.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ServerError {
    /// The listen address is invalid.
    #[error(transparent)]
    Address(#[from] ListenAddressError),
    /// The listen address cannot be bound.
    #[error("failed to listen for sidecars on {addresses:?}")]
    Listen {
        /// The addresses that the server tried to bind.
        addresses: Vec<SocketAddr>,
        /// The underlying I/O error.
        #[source]
        source: io::Error,
    },
    /// The server failed while it was running.
    #[error("failed to serve sidecars")]
    Serve(#[source] tonic::transport::Error),
}

/// Binds the gRPC port, on all addresses if `address` is empty. Uses mTLS if `tls` is set.
///
/// # Errors
/// Returns an error if the address is invalid or cannot be bound.
pub async fn listen(
    address: &str,
    port: u16,
    tls: Option<Arc<ServerConfig>>,
) -> Result<Listener, ServerError> {
    let addresses = trilby_config::listen::addresses(address, port)?;
    let listener = Listener::bind(&addresses, tls).await;
    let listener = listener.map(Listener::with_reconnect_burst);
    listener.map_err(|source| ServerError::Listen { addresses, source })
}

/// Serves until `stopping` is canceled, then drains the connections for up to three seconds.
///
/// # Errors
/// Returns an error if the gRPC transport fails.
pub async fn serve<C>(
    incoming: impl Stream<Item = io::Result<C>>,
    rpc: Rpc,
    keepalive: Keepalive,
    stopping: CancellationToken,
) -> Result<(), ServerError>
where
    C: AsyncRead + AsyncWrite + Connected + Unpin + Send + 'static,
{
    let server = trilby_net::grpc(CallLimit::new(MAX_STREAMS_PER_APP, Duration::ZERO), WINDOWS)
        .http2_keepalive_interval(Some(keepalive.time))
        .http2_keepalive_timeout(Some(keepalive.timeout))
        .serve_with_incoming_shutdown(rpc, incoming, stopping.clone().cancelled_owned());
    let drain_timeout = async {
        stopping.cancelled().await;
        tokio::time::sleep(DRAIN_TIMEOUT).await;
    };
    tokio::select! {
        result = server => result.map_err(ServerError::Serve),
        () = drain_timeout => Ok(()),
    }
}
