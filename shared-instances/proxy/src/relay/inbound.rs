//! Delivers the instance's calls to the app, as a sidecar's app channel does.

use std::{
    net::IpAddr,
    sync::{
        Arc,
        atomic::{AtomicU16, Ordering::Relaxed},
    },
    time::Duration,
};

use bytes::Bytes;
use http::{HeaderValue, Request, Response, StatusCode, Version, header::HOST, request::Parts};
use hyper::body::Incoming;
use tokio_rustls::TlsAcceptor;
use trilby_net::Listener;
use trilby_proxy_core::{
    envelope::{Action, Envelope, HEADER, NOT_DELIVERED},
    lanes::{self, Lane},
    route::TOKEN,
};

use super::{MAX_CALLS, failure, host::Host, last_success::LastSuccess, subscriber::Updates};
use crate::{
    body::{Body, GuardedBody, ReplayBody},
    concurrency::{ConcurrencyLimit, LaneLimits},
    metrics::Side,
    request_protocol::RequestProtocol,
    response::{self, Rejection},
    server::{ConnectionLifetime, FIRST_CALL_TIMEOUT, Handler, Server},
    tls::RelayKeys,
    upstream::{self, Pool, Security, SendError, Timeouts},
};

/// Timeout for connecting to the app. On loopback, it expires only if the app's backlog is full.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a connection proves that the app listens. The app then sees few connections without a
/// request.
const LISTENING_TIME: Duration = Duration::from_secs(10);

/// Maximum data of a call that waits for `dapr.io/app-max-concurrency`, in bytes. The rest of a backlog
/// stays in daprd.
const QUEUED_BYTES: u32 = 32 << 10;

/// How the relay calls the app.
#[derive(Debug)]
pub struct AppChannel {
    /// Host name or IP address of the app.
    pub host: String,
    /// Port of the app. If the pod names none, the instance's applies.
    pub port: Option<u16>,
    /// True if the app's protocol is `https` or `grpcs`.
    pub tls: bool,
    /// The token of `dapr.io/app-token-secret`.
    pub token: Option<HeaderValue>,
    /// The limit of `dapr.io/app-max-concurrency`.
    pub limit: ConcurrencyLimit,
}

/// The side of the relay that carries the instance's calls to the app. The TLS handshake authenticates
/// the instance.
#[derive(Debug)]
pub struct Inbound {
    channel: AppChannel,
    app: Host,
    pool: Pool,
    lanes: LaneLimits<()>,
    keys: RelayKeys,
    connected: LastSuccess,
    /// The app's port in the last call.
    last_port: AtomicU16,
    pub(super) updates: Updates,
}

impl Inbound {
    /// Creates the side that calls the app through `channel`.
    pub fn new(channel: AppChannel, keys: RelayKeys) -> Arc<Self> {
        let security = if channel.tls {
            Security::App
        } else {
            Security::Plain
        };
        Arc::new(Self {
            app: Host::new(&channel.host),
            pool: Pool::new(security, CONNECT_TIMEOUT, Timeouts::OWN_POD),
            connected: LastSuccess::new(LISTENING_TIME),
            lanes: LaneLimits::new(),
            last_port: AtomicU16::default(),
            updates: Updates::default(),
            channel,
            keys,
        })
    }

    /// Serves the instance on `listener` until shutdown.
    pub async fn serve(self: Arc<Self>, listener: Listener, lifetime: ConnectionLifetime) {
        let mut windows = upstream::windows(MAX_CALLS);
        if self.channel.limit.is_set() {
            windows.stream_bytes = QUEUED_BYTES;
        }
        let server = Server {
            handler: self,
            windows,
            first_call: FIRST_CALL_TIMEOUT,
            lifetime,
        };
        server.run(listener).await;
    }

    /// Returns the app's address if the pod names a port, and the app has not listened there lately.
    pub(super) async fn closed_port(&self) -> Option<String> {
        let port = self.channel.port?;
        let listens = self.connected.or_check(self.app.listens(&self.pool, port));
        (!listens.await).then(|| self.app.authority(port))
    }

    /// Sends a request to the app on behalf of daprd.
    pub(super) async fn post(
        &self,
        parts: Parts,
        body: Bytes,
    ) -> Result<Response<Body>, SendError> {
        let envelope = Envelope {
            action: Action::Http1,
            port: self.last_port.load(Relaxed),
            is_own: false,
        };
        self.deliver(&self.pool, envelope, parts, body.into()).await
    }

    async fn deliver(
        &self,
        pool: &Pool,
        envelope: Envelope,
        mut parts: Parts,
        body: ReplayBody,
    ) -> Result<Response<Body>, SendError> {
        let port = self.channel.port.unwrap_or(envelope.port);
        self.last_port.store(port, Relaxed);
        match envelope.action {
            Action::Probe if self.app.listens(pool, port).await => {
                return Ok(response::empty(StatusCode::NO_CONTENT));
            }
            Action::Probe => return Err(SendError::NotSent),
            Action::Http1 => {
                parts.version = Version::HTTP_11;
                let host = HeaderValue::try_from(self.app.authority(port));
                parts.headers.extend(host.ok().map(|host| (HOST, host)));
            }
            Action::Http2 => {}
        }
        if let Some(token) = &self.channel.token {
            parts.headers.insert(TOKEN, token.clone());
        }
        let lane = parts.headers.remove(lanes::HEADER);
        let lane = lane.and_then(|value| Lane::parse(value.to_str().ok()?));
        let lane_slot = self.lanes.acquire((), lane).await;
        let slot = if envelope.is_own {
            None
        } else {
            self.channel.limit.acquire(&parts).await
        };
        let body = self.updates.observe(&parts, body).await;
        let mut response = self.app.send(pool, port, &parts, &body).await?;
        response.headers_mut().remove(HEADER);
        Ok(response.map(|body| GuardedBody::boxed(body, (lane_slot, slot))))
    }
}

impl Handler for Arc<Inbound> {
    type Connection = Pool;

    const SIDE: Side = Side::App;

    fn tls(&self) -> Option<TlsAcceptor> {
        Some(self.keys.acceptor())
    }

    /// A replica opens as many connections as its calls need, and so must the relay.
    fn accept(&self, _client: IpAddr) -> Option<Pool> {
        Some(self.pool.with_own_http2())
    }

    async fn call(&self, pool: Arc<Pool>, request: Request<Incoming>) -> Response<Body> {
        let grpc = RequestProtocol::of(&request).expects_grpc_status();
        let (mut parts, body) = request.into_parts();
        let envelope = parts.headers.remove(HEADER);
        let Some(envelope) = envelope.and_then(|value| value.to_str().ok()?.parse().ok()) else {
            return Rejection::Invalid.response(grpc, "the relay does not know this kind of call");
        };
        let delivered = self
            .deliver(&pool, envelope, parts, ReplayBody::new(body))
            .await;
        let is_refused = matches!(delivered, Err(SendError::NotSent));
        self.connected.record(!is_refused);
        let mut response = delivered.unwrap_or_else(|error| failure(&error, "the app", grpc));
        if is_refused {
            let verdict = HeaderValue::from_static(NOT_DELIVERED);
            response.headers_mut().insert(HEADER, verdict);
        }
        response
    }
}
