//! In-memory and TCP connections to an [`ApiServer`] through its simulated network.

use std::{
    future::Future,
    io,
    net::SocketAddr,
    pin::Pin,
    task::{Context, Poll},
};

use http::Uri;
use hyper_util::{
    client::legacy::connect::{Connected, Connection},
    rt::TokioIo,
};
use tokio::io::{AsyncRead, AsyncWrite, DuplexStream, ReadBuf, duplex};
use tower::Service;

use super::ApiServer;
use crate::relay::listen;

/// Buffer size of an in-memory connection, in bytes. As with a socket, the writer blocks when the
/// buffer is full.
const BUFFER_BYTES: usize = 64 * 1024;

/// Connects HTTP clients to an [`ApiServer`] in memory, regardless of the requested address.
#[derive(Clone, Debug)]
pub struct Connector(pub(crate) ApiServer);

/// One end of an in-memory connection.
#[derive(Debug)]
pub struct MemoryStream(DuplexStream);

// === impl Connector ===

impl Service<Uri> for Connector {
    type Response = TokioIo<MemoryStream>;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<Self::Response>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let Self(server) = self.clone();
        Box::pin(async move {
            server.network().reach().await?;
            let (client, near) = duplex(BUFFER_BYTES);
            server.accept(near);
            Ok(TokioIo::new(MemoryStream(client)))
        })
    }
}

// === impl ApiServer ===

impl ApiServer {
    /// Serves a client connection through the simulated network.
    pub(crate) fn accept(&self, near: impl AsyncRead + AsyncWrite + Send + 'static) {
        let (far, served) = duplex(BUFFER_BYTES);
        tokio::spawn(self.network().clone().carry(near, far));
        tokio::spawn(self.clone().serve(served));
    }

    /// Starts serving on a free TCP port as well, so that other processes can connect. Do not use
    /// this with a paused clock.
    ///
    /// # Panics
    /// Panics if no port can be bound.
    pub async fn listen(&self) -> SocketAddr {
        let server = self.clone();
        let network = self.network().clone();
        listen(network, move |stream| {
            let server = server.clone();
            async move { server.accept(stream) }
        })
        .await
    }
}

// === impl MemoryStream ===

impl Connection for MemoryStream {
    fn connected(&self) -> Connected {
        Connected::new()
    }
}

impl AsyncRead for MemoryStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(context, buffer)
    }
}

impl AsyncWrite for MemoryStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}
