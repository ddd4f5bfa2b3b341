//! Pooled connections to endpoints and daprd, and the connections inside tunnels.

use std::{
    collections::HashMap,
    error::Error,
    net::SocketAddr,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use http::{
    HeaderValue, Method, Request, Response, Uri, Version,
    header::{ACCEPT_ENCODING, HOST, TRANSFER_ENCODING},
    request::Parts,
    uri::{Authority, PathAndQuery, Scheme},
};
use hyper::{
    body::{Body as _, Incoming},
    client::conn::http2::SendRequest,
};
use hyper_util::client::legacy::{self, Client, ResponseFuture, connect::HttpConnector};
use parking_lot::Mutex;
use tower::Service;
use trilby_net::http2::Windows;
use trilby_proxy_core::{
    route::{CONFIG, TOKEN},
    streams::MAX_STREAMS,
    tunnels::is_tunnel,
};
use trilby_runtime::{BoxError, chain};

use crate::{body::ReplayBody, headers};

/// Timeout for idle connections. It is below 2 s, the shortest keep-alive timeout among common
/// servers. The proxy therefore closes an idle connection first, and never sends a call just as the
/// server closes the connection.
const IDLE_TIMEOUT: Duration = Duration::from_millis(1500);

/// Maximum number of idle connections per address.
const MAX_IDLE_CONNECTIONS: usize = 64;

/// Maximum number of clients for each HTTP version. The addresses of a host can change indefinitely.
const MAX_CLIENTS: usize = 256;

/// TCP timeout for an unresponsive peer. HTTP/2 pings are not used, because gRPC servers close
/// connections that ping frequently.
const TCP_TIMEOUT: Duration = Duration::from_secs(30);

/// TCP timeout for an HTTP/2 connection to a replica of the instance. If the replica's node fails, all
/// calls on the connection are stuck for this long. A shorter timeout would fail them during a brief
/// outage of the network, or while a stalled replica has a full receive buffer.
pub(crate) const REPLICA_TCP_TIMEOUT: Duration = Duration::from_secs(10);

/// Clients for HTTP/1.1 and HTTP/2. Clones share their connections.
#[derive(Clone, Debug)]
pub(crate) struct Upstream {
    connect_timeout: Duration,
    /// TCP timeout for HTTP/2 connections.
    http2_tcp_timeout: Duration,
    /// The authority of all requests. `None` uses the destination's address, and keeps the `Host`
    /// header.
    authority: Option<Authority>,
    /// The token that all requests carry, except those in a tunnel.
    token: Option<HeaderValue>,
    /// Timeout for idle HTTP/2 connections. `None` keeps them until the server closes them.
    http2_idle_timeout: Option<Duration>,
    http1: Clients,
    http2: Clients,
    tunnels: Arc<Mutex<HashMap<SocketAddr, TunnelSender>>>,
}

/// The HTTP/2 connection inside a tunnel.
pub(crate) type TunnelSender = SendRequest<ReplayBody>;

/// The reason why a request received no response.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SendError {
    /// No connection could be established, so the request can safely be sent again.
    #[error("failed to connect")]
    NotSent,
    /// The request was sent, so the server may have processed it.
    #[error("the connection was lost")]
    Broken(#[source] BoxError),
}

/// The clients for one HTTP version.
///
/// A client pools its connections by the request's authority. If all requests have the same
/// authority, each destination needs its own client, which is keyed by the destination's address.
/// Otherwise, the only client has the key `None`.
type Clients = Arc<Mutex<HashMap<Option<SocketAddr>, Client<Connector, ReplayBody>>>>;

/// Connects to `address` if it is set, and otherwise to the request's authority.
#[derive(Clone, Debug)]
struct Connector {
    tcp: HttpConnector,
    address: Option<SocketAddr>,
}

// === impl Upstream ===

impl Upstream {
    /// Creates the clients, with `connect_timeout` for new connections.
    pub(crate) fn new(connect_timeout: Duration, authority: Option<Authority>) -> Self {
        Self {
            connect_timeout,
            http2_tcp_timeout: TCP_TIMEOUT,
            authority,
            token: None,
            http2_idle_timeout: Some(IDLE_TIMEOUT),
            http1: Clients::default(),
            http2: Clients::default(),
            tunnels: Arc::default(),
        }
    }

    /// Returns clients that authenticate with `token`.
    pub(crate) fn with_token(self, token: Option<HeaderValue>) -> Self {
        Self { token, ..self }
    }

    /// Returns clients for the replicas of an instance, which give up an unreachable replica sooner.
    pub(crate) fn for_replicas(self) -> Self {
        Self {
            http2_tcp_timeout: REPLICA_TCP_TIMEOUT,
            ..self
        }
    }

    /// Adds or removes the connection of the tunnel with this address.
    pub(crate) fn set_tunnel(&self, address: SocketAddr, sender: Option<TunnelSender>) {
        let mut tunnels = self.tunnels.lock();
        match sender {
            Some(sender) => tunnels.insert(address, sender),
            None => tunnels.remove(&address),
        };
    }

    /// Returns a clone that has its own HTTP/2 connections. A slow reader on these connections
    /// cannot block the streams of other clients.
    pub(crate) fn with_own_http2(&self) -> Self {
        Self {
            http2: Clients::default(),
            ..self.clone()
        }
    }

    /// Like [`Self::with_own_http2`], but keeps using a connection until the server closes it. The pool
    /// counts a connection as idle even while it has an open stream.
    pub(crate) fn with_lasting_http2(&self) -> Self {
        Self {
            http2_idle_timeout: None,
            ..self.with_own_http2()
        }
    }

    /// Sends a request, using the same HTTP version as when the proxy received the request. A
    /// tunnel always uses HTTP/2.
    ///
    /// # Errors
    /// Fails if no response was received.
    pub(crate) async fn send(
        &self,
        to: SocketAddr,
        parts: &Parts,
        body: ReplayBody,
    ) -> Result<Response<Incoming>, SendError> {
        if is_tunnel(to) {
            return self.send_through_tunnel(to, parts, body).await;
        }
        let http2 = parts.version == Version::HTTP_2;
        let authority = self.authority.clone().or_else(|| authority(to));
        let mut request = request(authority, parts, body, http2);
        if self.authority.is_some() {
            // The client derives the header from the authority.
            request.headers_mut().remove(HOST);
        }
        if let Some(token) = &self.token {
            request.headers_mut().insert(TOKEN, token.clone());
        }
        let sent = self.start(to, request, http2).await;
        let mut response = sent.map_err(|error| SendError::new(to, error))?;
        headers::strip(response.headers_mut());
        Ok(response)
    }

    async fn send_through_tunnel(
        &self,
        to: SocketAddr,
        parts: &Parts,
        body: ReplayBody,
    ) -> Result<Response<Incoming>, SendError> {
        let sender = self.tunnels.lock().get(&to).cloned();
        let mut request = request(Some(Authority::from_static("localhost")), parts, body, true);
        request.headers_mut().remove(HOST);
        // With the app's token, a client could forge calls to the app's pods.
        request.headers_mut().remove(TOKEN);
        if parts.uri.path() == CONFIG {
            // The proxy must be able to read the actor types in the response.
            request.headers_mut().remove(ACCEPT_ENCODING);
        }
        let sent = sender.ok_or(SendError::NotSent)?.try_send_request(request);
        sent.await.map_err(|error| match error.message() {
            Some(_) => SendError::NotSent,
            None => SendError::Broken(error.into_error().into()),
        })
    }

    fn start(&self, to: SocketAddr, request: Request<ReplayBody>, http2: bool) -> ResponseFuture {
        let address = self.authority.is_some().then_some(to);
        let mut clients = if http2 { &self.http2 } else { &self.http1 }.lock();
        if clients.len() >= MAX_CLIENTS && !clients.contains_key(&address) {
            // Requests in flight keep their connections.
            clients.clear();
        }
        let client = clients.entry(address).or_insert_with(|| {
            let (idle_timeout, tcp_timeout) = if http2 {
                (self.http2_idle_timeout, self.http2_tcp_timeout)
            } else {
                (Some(IDLE_TIMEOUT), TCP_TIMEOUT)
            };
            let tcp = connector(self.connect_timeout, tcp_timeout);
            windows(MAX_STREAMS)
                .client()
                .pool_idle_timeout(idle_timeout)
                .pool_max_idle_per_host(MAX_IDLE_CONNECTIONS)
                .http2_only(http2)
                .build(Connector { tcp, address })
        });
        client.request(request)
    }
}

// === impl SendError ===

impl SendError {
    pub(crate) fn new(endpoint: SocketAddr, error: legacy::Error) -> Self {
        if !error.is_connect() {
            return Self::Broken(error.into());
        }
        tracing::debug!(%endpoint, error = chain(&error), "failed to connect");
        Self::NotSent
    }

    /// Returns true if an error of type `E` is among the causes.
    pub(crate) fn is_caused_by<E: Error + 'static>(&self) -> bool {
        let mut causes = std::iter::successors(self.source(), |cause| (*cause).source());
        causes.any(<dyn Error>::is::<E>)
    }
}

// === impl Connector ===

impl Service<Uri> for Connector {
    type Response = <HttpConnector as Service<Uri>>::Response;
    type Error = <HttpConnector as Service<Uri>>::Error;
    type Future = <HttpConnector as Service<Uri>>::Future;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.tcp.poll_ready(context)
    }

    fn call(&mut self, requested: Uri) -> Self::Future {
        let fixed = self
            .address
            .map(|address| uri(Scheme::HTTP, authority(address), &requested));
        self.tcp.call(fixed.unwrap_or(requested))
    }
}

/// Returns the windows of a connection to or from daprd or a pod. With this stream window, 100 streams
/// can pause at once while their senders fill them with empty messages.
pub(crate) const fn windows(streams: u32) -> Windows {
    Windows::streaming(192 << 10, streams)
}

/// Returns a connector whose connections fail if the peer is unreachable for `tcp_timeout`, even
/// while they are idle.
pub(crate) fn connector(connect_timeout: Duration, tcp_timeout: Duration) -> HttpConnector {
    let mut tcp = HttpConnector::new();
    tcp.set_nodelay(true);
    tcp.set_connect_timeout(Some(connect_timeout));
    // For an idle connection, Linux counts the timeout from the last packet, and checks it only when a
    // probe is due.
    tcp.set_keepalive(Some(tcp_timeout / 5));
    tcp.set_keepalive_interval(Some(tcp_timeout / 10));
    tcp.set_tcp_user_timeout(Some(tcp_timeout));
    tcp
}

/// Returns the head of a request that the proxy itself makes. An invalid `path` becomes `/`.
pub(crate) fn own_request(method: Method, path: &str) -> Parts {
    let (mut request, ()) = Request::new(()).into_parts();
    request.method = method;
    request.uri = path.parse().unwrap_or_default();
    request
}

/// Converts an address to an authority. The conversion succeeds for every address.
pub(crate) fn authority(address: SocketAddr) -> Option<Authority> {
    Authority::from_maybe_shared(address.to_string()).ok()
}

pub(crate) fn request(
    authority: Option<Authority>,
    parts: &Parts,
    body: ReplayBody,
    http2: bool,
) -> Request<ReplayBody> {
    let mut request = Request::new(body);
    *request.method_mut() = parts.method.clone();
    *request.uri_mut() = uri(Scheme::HTTP, authority, &parts.uri);
    *request.version_mut() = if http2 {
        Version::HTTP_2
    } else {
        Version::HTTP_11
    };
    *request.headers_mut() = parts.headers.clone();
    if !http2 && request.body().size_hint().exact().is_none() {
        // Without this header, hyper drops the body of a GET request, and sends a `content-length`
        // that contradicts the chunks.
        let chunked = HeaderValue::from_static("chunked");
        request.headers_mut().append(TRANSFER_ENCODING, chunked);
    }
    request
}

pub(crate) fn uri(scheme: Scheme, authority: Option<Authority>, original: &Uri) -> Uri {
    let mut parts = http::uri::Parts::default();
    parts.scheme = Some(scheme);
    parts.authority = authority;
    let path = original.path_and_query().cloned();
    parts.path_and_query = path.or(Some(PathAndQuery::from_static("/")));
    Uri::from_parts(parts).unwrap_or_default()
}
