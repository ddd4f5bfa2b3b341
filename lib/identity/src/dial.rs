//! Connects to servers and authenticates them by their SPIFFE ID.

use std::{io, sync::Arc, time::Duration};

use hyper_util::rt::TokioIo;
use rustls::{ClientConfig, pki_types::ServerName};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
};
use tokio_rustls::TlsConnector;
use tonic::transport::{Channel, Error};

/// An outbound connection, with or without TLS.
pub trait Socket: AsyncRead + AsyncWrite + Send + Sync + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Sync + Unpin> Socket for S {}

/// Connects to `address` (`host:port`), using TLS if `tls` is set. The host name is resolved on
/// every call.
///
/// # Errors
/// Fails if the TCP connection or the TLS handshake fails. For example, the handshake fails if the
/// server does not have the identity that `tls` expects.
pub async fn dial(address: &str, tls: Option<&Arc<ClientConfig>>) -> io::Result<Box<dyn Socket>> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    let Some(tls) = tls else {
        return Ok(Box::new(stream));
    };
    // The server is authenticated by its SPIFFE ID. rustls requires a server name, but it is never
    // checked.
    let name = ServerName::try_from("dapr").map_err(io::Error::other)?;
    let connector = TlsConnector::from(Arc::clone(tls));
    Ok(Box::new(connector.connect(name, stream).await?))
}

/// Opens a gRPC channel that connects with [`dial`].
///
/// # Errors
/// Fails if `address` is invalid, or the connection is not established within `connect_timeout`.
pub async fn channel(
    address: &str,
    tls: Option<Arc<ClientConfig>>,
    connect_timeout: Duration,
) -> Result<Channel, Error> {
    let target = address.to_owned();
    let dial = tower::service_fn(move |_| {
        let target = target.clone();
        let tls = tls.clone();
        async move { dial(&target, tls.as_ref()).await.map(TokioIo::new) }
    });
    let endpoint = trilby_net::http2::endpoint(format!("http://{address}"))?;
    endpoint
        .connect_timeout(connect_timeout)
        .connect_with_connector(dial)
        .await
}
