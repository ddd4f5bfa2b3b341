//! The gRPC server: connections, their keep-alive, and their end.

use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use futures::Stream;
use rustls::ServerConfig;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_util::sync::CancellationToken;
use tonic::transport::server::Connected;
use trilby_config::listen::ListenAddressError;
use trilby_identity::Listener;
use trilby_net::CallLimit;

use crate::{flags::Keepalive, rpc::Rpc};

/// Concurrent streams of one app; each sidecar has one, and a second while it reconnects.
const MAX_STREAMS_PER_APP: usize = 10_000;

/// How long connections may take to end after their streams. A client that does not read would
/// otherwise delay the shutdown.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(3);

/// Why the server cannot serve.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ServerError {
    /// The address is not valid.
    #[error(transparent)]
    Address(#[from] ListenAddressError),
    /// The address cannot be listened on.
    #[error("listening for sidecars on {addresses:?}")]
    Listen {
        /// What was tried.
        addresses: Vec<SocketAddr>,
        /// The failure.
        #[source]
        source: io::Error,
    },
    /// The server failed.
    #[error("serving sidecars")]
    Serve(#[source] tonic::transport::Error),
}

/// Listens, with mTLS if `tls` is given; on all addresses if `address` is empty.
///
/// # Errors
/// If the address is not valid or in use.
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

/// Serves until `stopping`, then drains the connections for up to three seconds.
///
/// # Errors
/// If the server fails.
pub async fn serve<C>(
    incoming: impl Stream<Item = io::Result<C>>,
    rpc: Rpc,
    keepalive: Keepalive,
    stopping: CancellationToken,
) -> Result<(), ServerError>
where
    C: AsyncRead + AsyncWrite + Connected + Unpin + Send + 'static,
{
    let server = trilby_net::grpc(CallLimit::new(MAX_STREAMS_PER_APP, Duration::ZERO))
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
