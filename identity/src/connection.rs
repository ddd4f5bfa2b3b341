//! An accepted connection, plain or TLS, and who is at its other end.

use std::{
    io,
    net::SocketAddr,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use identity_core::{SpiffeId, svid};
use inbound::{Call, Client, Socket};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_rustls::server::TlsStream;
use tonic::transport::server::Connected;

/// A connection of a [`Listener`](crate::Listener).
#[derive(Debug)]
pub struct Connection {
    stream: Stream,
    peer: Peer,
}

#[derive(Debug)]
enum Stream {
    Plain(Socket),
    Tls(Box<TlsStream<Socket>>),
}

/// The other end. In tonic handlers it is among the request's extensions.
#[derive(Clone, Debug)]
pub struct Peer {
    address: SocketAddr,
    spiffe_id: Option<Arc<SpiffeId>>,
    client: Option<Client>,
}

// === impl Peer ===

impl Peer {
    /// A peer made up, for tests of what handlers do with it.
    pub fn new(address: SocketAddr, spiffe_id: Option<SpiffeId>) -> Self {
        Self {
            address,
            spiffe_id: spiffe_id.map(Arc::new),
            client: None,
        }
    }

    fn of(client: &Client, spiffe_id: Option<SpiffeId>) -> Self {
        Self {
            client: Some(client.clone()),
            ..Self::new(client.address(), spiffe_id)
        }
    }

    /// Its address.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// What its verified certificate says; nothing without mTLS.
    pub fn spiffe_id(&self) -> Option<&SpiffeId> {
        self.spiffe_id.as_deref()
    }

    pub(crate) fn shared_id(&self) -> Option<&Arc<SpiffeId>> {
        self.spiffe_id.as_ref()
    }

    /// Begins a call, which keeps the connection in use. Only for calls that are bounded.
    pub fn call(&self) -> Option<Call> {
        self.client.as_ref().map(Client::call)
    }

    /// Returns the time since anything arrived from the peer, or zero if it has no connection.
    pub fn silence(&self) -> Duration {
        self.client.as_ref().map_or(Duration::ZERO, Client::silence)
    }

    /// Ends its connection, with all calls that are under way.
    pub fn disconnect(&self) {
        self.client.iter().for_each(Client::disconnect);
    }
}

// === impl Connection ===

impl Connection {
    pub(crate) fn plain(socket: Socket) -> Self {
        Self {
            peer: Peer::of(socket.client(), None),
            stream: Stream::Plain(socket),
        }
    }

    pub(crate) fn tls(stream: TlsStream<Socket>) -> Self {
        let (socket, session) = stream.get_ref();
        let leaf = session.peer_certificates().and_then(<[_]>::first);
        let spiffe_id = leaf.and_then(|leaf| svid::peer_id(leaf).ok());
        Self {
            peer: Peer::of(socket.client(), spiffe_id),
            stream: Stream::Tls(Box::new(stream)),
        }
    }

    pub(crate) fn client(&self) -> &Client {
        match &self.stream {
            Stream::Plain(socket) => socket.client(),
            Stream::Tls(stream) => stream.get_ref().0.client(),
        }
    }
}

impl Connected for Connection {
    type ConnectInfo = Peer;

    fn connect_info(&self) -> Peer {
        self.peer.clone()
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match &mut self.get_mut().stream {
            Stream::Plain(stream) => Pin::new(stream).poll_read(context, buffer),
            Stream::Tls(stream) => Pin::new(stream).poll_read(context, buffer),
        }
    }
}

impl AsyncWrite for Connection {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        match &mut self.get_mut().stream {
            Stream::Plain(stream) => Pin::new(stream).poll_write(context, bytes),
            Stream::Tls(stream) => Pin::new(stream).poll_write(context, bytes),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.get_mut().stream {
            Stream::Plain(stream) => Pin::new(stream).poll_flush(context),
            Stream::Tls(stream) => Pin::new(stream).poll_flush(context),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.get_mut().stream {
            Stream::Plain(stream) => Pin::new(stream).poll_shutdown(context),
            Stream::Tls(stream) => Pin::new(stream).poll_shutdown(context),
        }
    }

    // Else HTTP/2 writes a message in two pieces, each a system call and a packet.
    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match &mut self.get_mut().stream {
            Stream::Plain(stream) => Pin::new(stream).poll_write_vectored(context, bytes),
            Stream::Tls(stream) => Pin::new(stream).poll_write_vectored(context, bytes),
        }
    }

    fn is_write_vectored(&self) -> bool {
        match &self.stream {
            Stream::Plain(stream) => stream.is_write_vectored(),
            Stream::Tls(stream) => stream.is_write_vectored(),
        }
    }
}
