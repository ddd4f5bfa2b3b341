//! Opens the connections of an [`Upstream`](super::Upstream).

use std::{
    net::SocketAddr,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use futures::future::BoxFuture;
use http::Uri;
use hyper_rustls::{FixedServerNameResolver, HttpsConnector, MaybeHttpsStream};
use hyper_util::{client::legacy::connect::HttpConnector, rt::TokioIo};
use rustix::net::sockopt::set_socket_linger;
use tokio::{net::TcpStream, time::timeout};
use tower::{Service, ServiceExt};
use trilby_runtime::BoxError;

use super::losses::{Losses, UntilLost};
use crate::{
    batched_writes::BatchedWrites,
    short_reads::ShortReads,
    tls::{self, ClientTls, RelayKeys},
};

/// How connections are secured.
#[derive(Clone, Debug)]
pub(crate) enum Security {
    /// No TLS.
    Plain,
    /// TLS to an app, whose certificate is not checked.
    App,
    /// Mutual TLS between a relay and its instance.
    Relay(RelayKeys),
    /// Mutual TLS between the replicas.
    Replica(ClientTls),
}

/// Connects to `address` if it is set, and otherwise to the request's authority.
#[derive(Clone, Debug)]
pub(super) struct Connector {
    pub(super) address: Option<SocketAddr>,
    pub(super) security: Security,
    pub(super) http2: bool,
    /// Timeout for the TCP handshake. The TLS handshake gets the same time again.
    pub(super) connect_timeout: Duration,
    /// A connection fails if its peer is unreachable for this long, even while it is idle.
    pub(super) tcp_timeout: Option<Duration>,
    /// If set, a connection with unsent data has no timeout, and fails when its peer is reported.
    pub(super) losses: Option<Losses>,
}

type Stream = MaybeHttpsStream<TokioIo<TcpStream>>;

impl Connector {
    pub(super) async fn connect(self, to: SocketAddr) -> Result<Stream, BoxError> {
        let uri = Uri::try_from(format!("https://{to}"))?;
        let discards_unsent = self.losses.is_some();
        let tcp = self.tcp().map_response(move |stream: TokioIo<TcpStream>| {
            // Otherwise the kernel would deliver a failed call when the network recovers, even after
            // newer calls. The option is valid for any open socket.
            if discards_unsent {
                set_socket_linger(stream.inner(), Some(Duration::ZERO)).ok();
            }
            stream
        });
        let tls = match self.security {
            Security::Plain => return Ok(MaybeHttpsStream::Http(tcp.oneshot(uri).await?)),
            Security::App => tls::app::client(to.ip(), self.http2)?,
            Security::Relay(keys) => keys.client(),
            Security::Replica(tls) => tls,
        };
        let name = Arc::new(FixedServerNameResolver::new(tls.name));
        let connecting = HttpsConnector::new(tcp, tls.config, true, name).oneshot(uri);
        timeout(self.connect_timeout * 2, connecting).await?
    }

    fn tcp(&self) -> HttpConnector {
        let mut tcp = HttpConnector::new();
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        tcp.set_connect_timeout(Some(self.connect_timeout));
        // For an idle connection, Linux counts the timeout from the last packet, and checks it only
        // when a probe is due.
        tcp.set_keepalive(self.tcp_timeout.map(|timeout| timeout / 5));
        tcp.set_keepalive_interval(self.tcp_timeout.map(|timeout| timeout / 10));
        tcp.set_keepalive_retries(Some(8));
        tcp.set_tcp_user_timeout(self.tcp_timeout.filter(|_| self.losses.is_none()));
        tcp
    }
}

impl Service<Uri> for Connector {
    type Response = TokioIo<UntilLost<BatchedWrites<ShortReads<TokioIo<Stream>>>>>;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Self::Response, BoxError>>;

    fn poll_ready(&mut self, _context: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, requested: Uri) -> Self::Future {
        let connector = self.clone();
        Box::pin(async move {
            let authority = requested
                .authority()
                .map_or("", |authority| authority.as_str());
            let to = connector.address.map_or_else(|| authority.parse(), Ok)?;
            let lost = connector.losses.as_ref().map(|losses| losses.of(to));
            let is_http2 = Arc::new(connector.http2.into());
            let stream = ShortReads(TokioIo::new(connector.connect(to).await?));
            let stream = BatchedWrites::new(stream, is_http2);
            Ok(TokioIo::new(UntilLost::new(stream, lost)))
        })
    }
}
