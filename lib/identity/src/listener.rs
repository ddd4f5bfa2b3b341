//! A plaintext or TLS listener that works with both axum and tonic.

use std::{
    io,
    net::SocketAddr,
    sync::{Arc, Once},
    time::Duration,
};

use futures::Stream;
use rustls::{Error, InvalidMessage, ServerConfig};
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;
use tracing::Instrument;
use trilby_net::{Accept, Client, Socket};

use crate::{
    Connection, Identity,
    tls::{self, Clients},
};

/// Maximum number of connections on one port that may be waiting for their clients to send data.
///
/// Each connection uses 7 KiB before the TLS handshake and 35 KiB afterward. A flood of connections
/// therefore uses at most 70 MiB.
const MAX_WAITING: usize = 2048;
/// Maximum number of connections that may be waiting for client data when many sidecars reconnect
/// at once. At this limit, the connections use a total of 56 MiB before their TLS handshakes.
const MAX_BURST: usize = 8192;

/// A listener that runs TLS handshakes concurrently, so that silent clients never delay a new
/// connection.
#[derive(Debug)]
pub struct Listener {
    port: trilby_net::Listener,
    tls: Option<Arc<ServerConfig>>,
    handshakes: JoinSet<Option<Connection>>,
}

// === impl Listener ===

impl Listener {
    /// Listens on `addresses` using [`trilby_net::Listener::bind`]. Serves TLS if `tls` is set.
    ///
    /// # Errors
    /// Fails if an address is in use, or none of the addresses can be bound.
    #[expect(
        clippy::unused_async,
        reason = "binding needs a tokio runtime, and async makes callers run inside one"
    )]
    pub async fn bind(
        addresses: &[SocketAddr],
        tls: Option<Arc<ServerConfig>>,
    ) -> io::Result<Self> {
        Ok(Self {
            port: trilby_net::Listener::bind(addresses, MAX_WAITING)?,
            tls,
            handshakes: JoinSet::new(),
        })
    }

    /// Waits until `identity` has a certificate, then listens with the TLS configuration of
    /// [`tls::server`].
    ///
    /// # Errors
    /// Fails if the TLS configuration cannot be built, an address is in use, or none of the
    /// addresses can be bound.
    pub async fn bind_tls(
        addresses: &[SocketAddr],
        identity: &Identity,
        clients: Clients<'_>,
        alpn: &[&[u8]],
    ) -> io::Result<Self> {
        identity.ready().await;
        let tls = tls::server(identity, clients, alpn).map_err(io::Error::other)?;
        Self::bind(addresses, Some(tls)).await
    }

    /// Raises the connection limit so that all sidecars of a cluster can reconnect simultaneously,
    /// as they do after a failover.
    ///
    /// Use this method only if the handshake requires a client certificate or the network is
    /// trusted. Otherwise, an untrusted client could make the process use 280 MiB of memory.
    #[must_use]
    pub fn with_reconnect_burst(self) -> Self {
        let port = self.port.with_burst(MAX_BURST);
        Self { port, ..self }
    }

    /// Closes each connection that has not completed its handshake and started a call within
    /// `timeout`. The default is 30 s.
    #[must_use]
    pub fn with_first_call_timeout(self, timeout: Duration) -> Self {
        let port = self.port.with_first_call_timeout(timeout);
        Self { port, ..self }
    }

    /// Returns the local address of the listener.
    ///
    /// # Errors
    /// Fails if the operating system cannot report the socket's address.
    pub fn address(&self) -> io::Result<SocketAddr> {
        self.port.address()
    }

    /// Returns the next connection that has completed its handshake. This method is cancel safe.
    pub async fn next(&mut self) -> Connection {
        loop {
            tokio::select! {
                socket = self.port.next() => match &self.tls {
                    None => return Connection::plain(socket),
                    Some(tls) => {
                        let peer = socket.client().address();
                        let span = tracing::debug_span!("handshake", %peer);
                        let handshake = handshake(tls.clone().into(), socket);
                        self.handshakes.spawn(handshake.instrument(span));
                    }
                },
                Some(done) = self.handshakes.join_next() => match done {
                    Ok(Some(connection)) => return connection,
                    Ok(None) => {}
                    Err(error) => tracing::debug!(%error, "failed to run a TLS handshake"),
                },
            }
        }
    }

    /// Returns a stream of accepted connections, for tonic's `serve_with_incoming_shutdown`.
    pub fn incoming(self) -> impl Stream<Item = io::Result<Connection>> + Send {
        futures::stream::unfold(self, |mut listener| async move {
            let connection = listener.next().await;
            Some((Ok(connection), listener))
        })
    }
}

/// Runs the server side of a TLS handshake. The [`Socket`] enforces the timeout.
async fn handshake(tls: TlsAcceptor, socket: Socket) -> Option<Connection> {
    let address = socket.client().address();
    match tls.accept(socket).await {
        Ok(stream) => Some(Connection::tls(stream)),
        Err(error) => {
            tracing::debug!(%error, "TLS handshake failed");
            if is_plain(&error) {
                // A sidecar without mTLS keeps retrying and logs little, so warn here. Warn only
                // once, because any client could otherwise flood the log.
                WARNED.call_once(|| {
                    tracing::warn!(%address, "rejected a client without TLS; sidecars need --enable-mtls");
                });
            }
            None
        }
    }
}

static WARNED: Once = Once::new();

/// Returns true if the handshake failed because the client sent something other than TLS.
fn is_plain(error: &io::Error) -> bool {
    let error = error.get_ref().and_then(|error| error.downcast_ref());
    let not_tls = Error::InvalidMessage(InvalidMessage::InvalidContentType);
    error.is_some_and(|error: &Error| *error == not_tls)
}

impl Accept for Listener {
    type Io = Connection;

    async fn accept(&mut self) -> (Connection, Client) {
        let connection = self.next().await;
        let client = connection.client().clone();
        (connection, client)
    }
}
