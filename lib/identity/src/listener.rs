//! One listener for axum and tonic alike, plain or TLS.

use std::{
    io,
    net::SocketAddr,
    sync::{Arc, Once},
};

use futures::Stream;
use rustls::{Error, InvalidMessage, ServerConfig};
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;
use trilby_net::{Accept, Client, Socket};

use crate::{
    Connection, Identity,
    tls::{self, Clients},
};

/// Connections of a port that wait for their clients. One takes 7 KiB before its handshake and 35
/// KiB after it, so a flood costs 70 MiB at most.
const MAX_WAITING: usize = 2048;
/// The limit for connections that arrive at once. Before their handshakes they take 56 MiB.
const MAX_BURST: usize = 8192;

/// Accepts connections; however many say nothing, the next one shakes hands at once.
#[derive(Debug)]
pub struct Listener {
    port: trilby_net::Listener,
    tls: Option<Arc<ServerConfig>>,
    handshakes: JoinSet<Option<Connection>>,
}

// === impl Listener ===

impl Listener {
    /// Listens on these addresses, as [`trilby_net::Listener::bind`] does; with TLS if a configuration is
    /// given.
    ///
    /// # Errors
    /// If one is in use, or none can be bound.
    #[expect(
        clippy::unused_async,
        reason = "makes callers be within a runtime, which it needs"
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

    /// Listens with the TLS of [`tls::server`], as soon as there is an identity for it.
    ///
    /// # Errors
    /// As [`Self::bind`], or if there is no such TLS.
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

    /// Makes room for all sidecars of a cluster to reconnect at once, as they do after a failover.
    ///
    /// Use this only where the handshake requires a client certificate, or where the network is
    /// trusted. Otherwise an untrusted client could make the process use 280 MiB.
    #[must_use]
    pub fn with_reconnect_burst(self) -> Self {
        let port = self.port.with_burst(MAX_BURST);
        Self { port, ..self }
    }

    /// Where it listens.
    ///
    /// # Errors
    /// If the socket can't tell.
    pub fn address(&self) -> io::Result<SocketAddr> {
        self.port.address()
    }

    /// The next connection whose handshake is done. May be dropped before its end.
    pub async fn next(&mut self) -> Connection {
        loop {
            tokio::select! {
                socket = self.port.next() => match &self.tls {
                    None => return Connection::plain(socket),
                    Some(tls) => {
                        self.handshakes.spawn(handshake(tls.clone().into(), socket));
                    }
                },
                Some(done) = self.handshakes.join_next() => {
                    if let Ok(Some(connection)) = done {
                        return connection;
                    }
                }
            }
        }
    }

    /// The connections as a stream, for tonic's `serve_with_incoming_shutdown`.
    pub fn incoming(self) -> impl Stream<Item = io::Result<Connection>> + Send {
        futures::stream::unfold(self, |mut listener| async move {
            let connection = listener.next().await;
            Some((Ok(connection), listener))
        })
    }
}

/// The socket itself ends a handshake that takes too long.
async fn handshake(tls: TlsAcceptor, socket: Socket) -> Option<Connection> {
    let address = socket.client().address();
    match tls.accept(socket).await {
        Ok(stream) => Some(Connection::tls(stream)),
        Err(error) => {
            tracing::debug!(%error, %address, "a handshake failed");
            if is_plain(&error) {
                // Such a sidecar goes on trying and says little; anybody else could fill the log.
                WARNED.call_once(|| {
                    tracing::warn!(%address, "refused a client without TLS; sidecars need --enable-mtls");
                });
            }
            None
        }
    }
}

static WARNED: Once = Once::new();

/// Whether the client began with something other than TLS.
fn is_plain(error: &io::Error) -> bool {
    let error = error.get_ref().and_then(|error| error.downcast_ref());
    let other = Error::InvalidMessage(InvalidMessage::InvalidContentType);
    error.is_some_and(|error: &Error| *error == other)
}

impl Accept for Listener {
    type Io = Connection;

    async fn accept(&mut self) -> (Connection, Client) {
        let connection = self.next().await;
        let client = connection.client().clone();
        (connection, client)
    }
}
