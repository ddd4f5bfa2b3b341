//! Serves HTTP/1.1 and HTTP/2 on one port, with or without TLS, and limits the age of connections.
//!
//! When there are too many connections, `trilby-net` closes idle ones. Otherwise an idle connection
//! is closed only if it never carried a request. Closing a used connection is risky, because the
//! client may already be sending its next request on that connection.

use std::{
    net::IpAddr,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU8, Ordering},
    },
    time::Duration,
};

use futures::{FutureExt, StreamExt, stream::FuturesUnordered};
use http::{
    HeaderValue, Request, Response, StatusCode, Version, header::CONNECTION, request::Parts,
};
use hyper::{body::Incoming, service::service_fn};
use hyper_util::{
    rt::{TokioExecutor, TokioIo, TokioTimer},
    server::conn::auto::Builder,
};
use rustix::net::sockopt::{set_socket_keepalive, set_tcp_keepidle};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    time::{sleep, timeout},
};
use tokio_rustls::TlsAcceptor;
use tokio_util::{sync::CancellationToken, task::TaskTracker};
use tracing::{Instrument, field::Empty};
use trilby_net::{Call, Listener, Socket, http2::Windows};
use trilby_proxy_core::age;

use crate::{
    batched_writes::BatchedWrites,
    body::{Body, GuardedBody},
    header_limits, headers,
    metrics::Side,
    random,
    short_reads::ShortReads,
    upstream::SEND_BUFFER_BYTES,
};

/// Timeout for a preface, and for a TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// Timeout for the first request on a connection. It is long because some clients connect well
/// before they send a request.
pub(crate) const FIRST_CALL_TIMEOUT: Duration = Duration::from_secs(30);

/// Maximum number of idle connections per listener. Each uses about 10 KiB.
pub const MAX_IDLE_CONNECTIONS: usize = 4096;

/// Timeout for idle connections. It is so long that clients always close an idle connection first.
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_hours(24 * 30);

/// Maximum age of connections that are opened while the proxy drains. This is enough time for one
/// request.
pub(crate) const DRAIN_MAX_AGE: Duration = Duration::from_secs(1);

/// Interval of TCP and HTTP/2 keepalive probes. Dead clients are detected after about twice this
/// time.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_mins(1);

/// Maximum number of streams of a connection that may be reset before they are accepted.
const MAX_PENDING_RESETS: usize = 10_000;

/// Handles the connections and requests of a listener.
pub(crate) trait Handler: Clone + Send + Sync + 'static {
    /// The state of a connection.
    type Connection: Send + Sync + 'static;

    /// Whether the requests are calls to the Dapr API or to the app.
    const SIDE: Side = Side::Api;

    /// Returns the TLS configuration for a new connection, or `None` to serve it without TLS.
    fn tls(&self) -> Option<TlsAcceptor> {
        None
    }

    /// Accepts a client, or returns `None` to close the connection.
    fn accept(&self, client: IpAddr) -> Option<Self::Connection>;

    /// Reads the bytes that must precede TLS and HTTP. Returns false to close the connection.
    fn read_preface(
        &self,
        _: &mut Self::Connection,
        _: &mut Socket,
    ) -> impl Future<Output = bool> + Send {
        std::future::ready(true)
    }

    /// Responds to a request.
    fn call(
        &self,
        connection: Arc<Self::Connection>,
        request: Request<Incoming>,
    ) -> impl Future<Output = Response<Body>> + Send;
}

/// Settings that determine when connections are closed.
#[derive(Clone, Debug)]
pub struct ConnectionLifetime {
    /// Canceled when the proxy starts to drain. Clients are then asked to reconnect, but new
    /// connections are still served.
    pub draining: CancellationToken,
    /// Canceled when the proxy stops. No new connections are accepted after that.
    pub stopping: CancellationToken,
    /// How long requests in flight may continue after `stopping` is canceled.
    pub drain_timeout: Duration,
    /// Approximate maximum age of a connection. Zero means no limit.
    pub max_age: Duration,
}

/// HTTP server for one listener.
pub(crate) struct Server<H> {
    pub(crate) handler: H,
    pub(crate) windows: Windows,
    /// Timeout for the first request on a connection. When it expires, the client is asked to close
    /// the connection. After twice this time, the connection is aborted.
    pub(crate) first_call: Duration,
    pub(crate) lifetime: ConnectionLifetime,
}

// === impl Server ===

impl<H: Handler> Server<H> {
    /// Serves until `stopping` is canceled, then waits up to the drain timeout for connections to
    /// close.
    pub(crate) async fn run(self, listener: Listener) {
        let mut listener = listener.with_timeouts(self.first_call * 2, IDLE_TIMEOUT);
        let connections = TaskTracker::new();
        let server = Arc::new(self);
        let stopped = server.lifetime.stopping.clone();
        stopped
            .run_until_cancelled(server.clone().accept(&mut listener, &connections))
            .await;
        drop(listener);
        connections.close();
        if timeout(server.lifetime.drain_timeout, connections.wait())
            .await
            .is_err()
        {
            tracing::warn!(
                connections = connections.len(),
                "connections were still open after the drain timeout"
            );
        }
    }

    async fn accept(self: Arc<Self>, listener: &mut Listener, connections: &TaskTracker) {
        loop {
            self.handle_socket(listener.next().await, connections);
        }
    }

    /// Starts serving a new connection, or closes it if the client is not accepted.
    fn handle_socket(self: &Arc<Self>, socket: Socket, connections: &TaskTracker) {
        // A dual-stack socket reports IPv4 clients as IPv4-mapped IPv6 addresses.
        let ip = socket.client().address().ip().to_canonical();
        let Some(connection) = self.handler.accept(ip) else {
            return;
        };
        // Without keepalive, it only takes longer to detect a dead client.
        if let Err(error) = set_socket_keepalive(&socket, true)
            .and_then(|()| set_tcp_keepidle(&socket, KEEP_ALIVE_INTERVAL))
        {
            tracing::debug!(%error, "failed to enable TCP keepalive");
        }
        let server = self.clone();
        let span = tracing::debug_span!("connection", client = %socket.client().address());
        connections.spawn(async move { server.serve(socket, connection).await }.instrument(span));
    }

    async fn serve(&self, mut socket: Socket, mut connection: H::Connection) {
        let preface = self.handler.read_preface(&mut connection, &mut socket);
        if timeout(HANDSHAKE_TIMEOUT, preface).await != Ok(true) {
            return tracing::debug!("the connection has no preface");
        }
        let client = socket.client().clone();
        let Some(tls) = self.handler.tls() else {
            return self.serve_http(socket, &client, connection).await;
        };
        let accepting =
            tls.accept_with(socket, |tls| tls.set_buffer_limit(Some(SEND_BUFFER_BYTES)));
        match timeout(HANDSHAKE_TIMEOUT, accepting).await {
            Ok(Ok(stream)) => self.serve_http(stream, &client, connection).await,
            Ok(Err(error)) => tracing::debug!(%error, "TLS handshake failed"),
            Err(_) => tracing::debug!("TLS handshake timed out"),
        }
    }

    async fn serve_http<I>(&self, stream: I, client: &trilby_net::Client, connection: H::Connection)
    where
        I: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let connection = Arc::new(connection);
        let state = Arc::new(ConnectionState::default());
        let service =
            service_fn(|request| self.respond(&connection, &state, client.call(), request));
        let builder = self.builder(client.address().ip());
        let stream = BatchedWrites::new(ShortReads(stream), state.is_http2.clone());
        let mut served =
            pin!(builder.serve_connection_with_upgrades(TokioIo::new(stream), service));
        let expired = state.dismissed.run_until_cancelled(self.expired(&state));
        // This task wakes for every request, but a set polls only the futures that were woken.
        let mut shutdowns = FuturesUnordered::from_iter([
            expired.map(|_| state.expire()).left_future(),
            self.lifetime
                .stopping
                .cancelled()
                .map(|()| true)
                .right_future(),
        ]);
        loop {
            tokio::select! {
                result = &mut served => {
                    return result.unwrap_or_else(|error| tracing::debug!(error, "failed to serve connection"));
                }
                Some(may_close) = shutdowns.next() => {
                    if may_close {
                        served.as_mut().graceful_shutdown();
                    }
                }
            }
        }
    }

    /// Waits until a newly opened connection reaches its maximum age, or until the timeout for its
    /// first request expires.
    ///
    /// A kept connection expires only when the proxy drains. The stream of a workflow worker would
    /// otherwise stay on the old connection, while its results would reach another replica.
    async fn expired(&self, state: &ConnectionState) {
        let mut expired = pin!(self.lifetime.expired());
        let is_young = timeout(self.first_call, &mut expired).await.is_err();
        if is_young && state.has_called() {
            expired.await;
        }
        if state.is_kept() {
            self.lifetime.draining.cancelled().await;
        }
    }

    /// Returns a connection builder that adds no headers to responses, not even `date`.
    fn builder(&self, client: IpAddr) -> Builder<TokioExecutor> {
        let mut builder = self.windows.server();
        header_limits::apply_to_server(&mut builder, H::SIDE);
        builder
            .http1()
            .timer(TokioTimer::new())
            // daprd writes names in this form, and some apps read them only in this form.
            .title_case_headers(true)
            .auto_date_header(false)
            // This timeout would also close idle connections, while a request may be in transit.
            .header_read_timeout(None);
        // A client in the same pod cannot vanish, and would be disconnected while its event loop is busy.
        let pings = (!client.to_canonical().is_loopback()).then_some(KEEP_ALIVE_INTERVAL);
        builder
            .http2()
            .auto_date_header(false)
            .max_send_buf_size(SEND_BUFFER_BYTES)
            .keep_alive_interval(pings)
            // The abuse limits of HTTP/2 close the whole connection, with the streams of other callers.
            // An honest client reaches them when the deadlines of many calls expire at once.
            .max_local_error_reset_streams(None)
            .max_pending_accept_reset_streams(MAX_PENDING_RESETS);
        builder
    }

    fn respond(
        &self,
        connection: &Arc<H::Connection>,
        state: &Arc<ConnectionState>,
        call: Call,
        mut request: Request<Incoming>,
    ) -> impl Future<Output = Result<Response<Body>, !>> + Send + use<H> {
        // Strip first, so that a client cannot remove the proxy's headers by listing them in
        // `connection`.
        headers::strip(request.headers_mut());
        let http1 = request.version() != Version::HTTP_2;
        state.set_version(http1);
        if !http1 {
            let keep = KeepConnection(state.clone());
            request.extensions_mut().insert(keep);
        }
        // The span has no HTTP path, because paths can contain users' data, such as the keys of state.
        let span = tracing::debug_span!(
            "request",
            method = %request.method(),
            rpc = headers::grpc_method(&request),
            key_name = Empty,
            api = Empty
        );
        let handler = self.handler.clone();
        let connection = connection.clone();
        let state = state.clone();
        // The future has several KiB, which hyper would copy each time that it moves them.
        Box::pin(async move {
            let mut response = handler.call(connection, request).await;
            if response.extensions().get::<CloseConnection>().is_some() {
                state.dismiss();
            }
            let is_upgrade = response.status() == StatusCode::SWITCHING_PROTOCOLS;
            if http1 && state.is_expired() && !is_upgrade {
                let close = HeaderValue::from_static("close");
                response.headers_mut().insert(CONNECTION, close);
            }
            Ok(response.map(|body| GuardedBody::boxed(body, call)))
        })
        .instrument(span)
    }
}

/// An extension of a response, which asks the client to use a new connection for its next request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CloseConnection;

// === impl KeepConnection ===

/// An extension of each HTTP/2 request.
#[derive(Clone, Debug)]
pub(crate) struct KeepConnection(Arc<ConnectionState>);

impl KeepConnection {
    /// Exempts the connection of an authenticated request from its maximum age.
    pub(crate) fn request(parts: &Parts) {
        if let Some(Self(state)) = parts.extensions.get() {
            state.keep();
        }
    }
}

/// The HTTP version of a connection, whether it must be kept, and whether it has reached
/// its maximum age. An expired HTTP/1.1 connection stays open until its next response, because a
/// request may already be in transit.
#[derive(Debug, Default)]
struct ConnectionState {
    flags: AtomicU8,
    is_http2: Arc<AtomicBool>,
    /// Canceled when a response has made the connection expire.
    dismissed: CancellationToken,
}

const HTTP1: u8 = 1;
const EXPIRED: u8 = 2;
const KEPT: u8 = 4;

// === impl ConnectionState ===

impl ConnectionState {
    fn set_version(&self, http1: bool) {
        if http1 {
            self.flags.fetch_or(HTTP1, Ordering::Relaxed);
        } else {
            self.is_http2.store(true, Ordering::Relaxed);
        }
    }

    fn keep(&self) {
        self.flags.fetch_or(KEPT, Ordering::Relaxed);
    }

    fn is_kept(&self) -> bool {
        self.flags.load(Ordering::Relaxed) & KEPT != 0
    }

    fn has_called(&self) -> bool {
        self.flags.load(Ordering::Relaxed) & HTTP1 != 0 || self.is_http2.load(Ordering::Relaxed)
    }

    /// Marks the connection as expired. Returns true if it can be shut down now, without waiting
    /// for another HTTP/1.1 response.
    fn expire(&self) -> bool {
        self.flags.fetch_or(EXPIRED, Ordering::Relaxed) & HTTP1 == 0
    }

    fn dismiss(&self) {
        self.expire();
        self.dismissed.cancel();
    }

    fn is_expired(&self) -> bool {
        self.flags.load(Ordering::Relaxed) & EXPIRED != 0
    }
}

// === impl ConnectionLifetime ===

impl ConnectionLifetime {
    /// Returns settings without a maximum age, so that connections stay open until shutdown.
    pub fn until_stopped(stopping: CancellationToken, drain_timeout: Duration) -> Self {
        Self {
            draining: CancellationToken::new(),
            stopping,
            drain_timeout,
            max_age: Duration::ZERO,
        }
    }

    /// Waits until a newly opened connection reaches its maximum age, or until the proxy starts to
    /// drain.
    async fn expired(&self) {
        if self.draining.is_cancelled() {
            return sleep(DRAIN_MAX_AGE).await;
        }
        let lifetime = age::lifetime(self.max_age, random::number());
        let expired = async {
            match lifetime {
                Some(lifetime) => sleep(lifetime).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            () = expired => {}
            () = self.draining.cancelled() => {}
        }
    }
}
