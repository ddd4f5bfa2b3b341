//! The listeners for clients that are not pods of the app.
//!
//! Each listener serves the Dapr HTTP API, the Dapr gRPC API and tunnels on one port:
//!
//! - The key port requires an API key for every request, including health checks. It never accepts
//!   the tokens of the app's pods.
//! - The port-forward port listens on loopback and requires no key. A user who may forward ports can
//!   use the whole API. Its connections start with a [`preface`], which daprd cannot send.
//!
//! The module `stack` lists the layers through which a request passes.

mod authenticate;
mod authorize;
mod connect;
mod dispatch;
mod keys;
mod limit;
mod metered;
mod observe;
mod peers;
mod rejected;
mod stack;
mod usage;

use std::{
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use http::{Request, Response};
use hyper::body::Incoming;
use parking_lot::Mutex;
use tokio::io::AsyncReadExt;
use tokio_rustls::TlsAcceptor;
use tower::ServiceExt;
use trilby_model::shared::{key::TokenDigest, preface};
use trilby_net::{Listener, Quota, Socket};
use trilby_proxy_core::limits::{Bounds, Limits};

use crate::{
    body::Body,
    forwarder::{Forwarder, protocol},
    guard::{DaprdToken, FIRST_CALL_TIMEOUT},
    headers,
    metrics::{GaugeGuard, Metrics, Side},
    server::{App, ConnectionLifetime, Server},
    upstream::Upstream,
};

pub use keys::Keys;
pub use peers::Peers;
use stack::Stack;
pub use usage::report_usage;

/// Limits for each client address. They are high, because all clients behind a Gateway share its
/// address. The limits of each key apply in addition.
const BOUNDS: Bounds = Bounds {
    connections: 4_096,
    requests: 250,
};

/// Settings of the listeners.
#[derive(Debug)]
pub struct Settings {
    /// ID of the app.
    pub app_id: String,
    /// Namespace of the app.
    pub namespace: String,
    /// Name of this pod.
    pub pod: String,
    /// Address of daprd's HTTP API.
    pub daprd_http: SocketAddr,
    /// Address of daprd's gRPC API.
    pub daprd_grpc: SocketAddr,
    /// The API token that is sent to daprd.
    pub daprd_token: DaprdToken,
    /// Maximum size of a request body, in bytes. daprd itself limits the messages of gRPC streams.
    pub max_body: usize,
    /// Timeout for connecting to daprd.
    pub connect: Duration,
    /// The app, which determines whether clients can receive its calls.
    pub app: HostedApp,
}

/// The app that daprd calls, as far as it concerns tunnels.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HostedApp {
    /// daprd does not call an app through the proxy.
    None,
    /// daprd calls this fixed `host:port`.
    Address(String),
    /// daprd calls the forwarder's endpoints, which may include tunnels.
    Endpoints {
        /// The app's protocol: `http`, `h2c` or `grpc`.
        protocol: &'static str,
        /// True if the app has pods in the cluster.
        has_pods: bool,
    },
}

/// How the clients of a listener are authorized.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Authorization {
    /// Each request needs an API key.
    Key,
    /// The Kubernetes API server has authorized the connection.
    PortForward,
}

/// Serves clients that use API keys or port forwarding.
#[derive(Debug)]
pub struct Hosted {
    settings: Settings,
    keys: Arc<Keys>,
    peers: Arc<Peers>,
    forwarder: Arc<Forwarder>,
    limits: Mutex<Limits>,
    /// Bytes of the messages that are held for a check, by the name of their key.
    buffers: Quota<Arc<str>>,
    upstream: Upstream,
    metrics: Metrics,
}

#[derive(Clone, Debug)]
struct HostedPort {
    hosted: Arc<Hosted>,
    authorization: Authorization,
    stack: Stack<Request<Body>>,
}

/// A client's connection. It counts toward the limit of the client's address until it is dropped.
#[derive(Debug)]
struct Connection {
    hosted: Arc<Hosted>,
    ip: IpAddr,
    /// The token that the connection's preface named.
    token: Option<TokenDigest>,
    _open: GaugeGuard,
}

// === impl Hosted ===

impl Hosted {
    /// Creates the server. It rejects all keys until [`Self::keys`] has been loaded.
    pub fn new(settings: Settings, forwarder: Arc<Forwarder>, metrics: Metrics) -> Arc<Self> {
        let upstream = Upstream::new(settings.connect, None);
        Arc::new(Self {
            keys: Keys::new(upstream.clone(), metrics.keys.clone()),
            peers: Arc::default(),
            limits: Mutex::new(Limits::new(BOUNDS)),
            buffers: Quota::new(settings.max_body.min(1 << 30) * 2),
            settings,
            forwarder,
            upstream,
            metrics,
        })
    }

    /// Returns the keys that the server accepts.
    pub fn keys(&self) -> &Arc<Keys> {
        &self.keys
    }

    /// Returns the instance's pods, as the server reports them to connected clients.
    pub fn peers(&self) -> &Arc<Peers> {
        &self.peers
    }

    /// Serves clients on `listener` until shutdown.
    pub async fn serve(
        self: Arc<Self>,
        listener: Listener,
        authorization: Authorization,
        tls: Option<TlsAcceptor>,
        lifetime: ConnectionLifetime,
    ) {
        let server = Server {
            app: HostedPort {
                stack: stack::build(&self, authorization),
                hosted: self,
                authorization,
            },
            tls,
            streams: BOUNDS.requests,
            first_call: FIRST_CALL_TIMEOUT,
            lifetime,
        };
        server.run(listener).await;
    }
}

// === impl HostedPort ===

impl App for HostedPort {
    type Connection = Connection;

    const IS_MULTIPLEXED: bool = true;

    fn accept(&self, ip: IpAddr) -> Option<Connection> {
        let hosted = &self.hosted;
        if hosted.limits.lock().connect(ip).is_err() {
            hosted.metrics.rejected(Side::Api, "connections");
            return None;
        }
        Some(Connection {
            hosted: hosted.clone(),
            ip,
            token: None,
            _open: GaugeGuard::new(hosted.metrics.connections(Side::Api)),
        })
    }

    async fn read_preface(&self, connection: &mut Connection, socket: &mut Socket) -> bool {
        if self.authorization == Authorization::Key {
            return true;
        }
        let mut bytes = [0; preface::LEN];
        let read = socket.read_exact(&mut bytes).await;
        connection.token = read.ok().and_then(|_| preface::parse(&bytes));
        connection.token.is_some()
    }

    async fn call(
        &self,
        connection: Arc<Connection>,
        request: Request<Incoming>,
    ) -> Response<Body> {
        let protocol = protocol(&request);
        let is_grpc = headers::is_grpc(request.headers());
        let mut request = request.map(Body::new);
        if let Some(token) = connection.token {
            request.extensions_mut().insert(token);
        }
        let outcome = self.stack.clone().oneshot(request).await;
        let response = outcome.unwrap_or_else(|rejected| rejected.response(is_grpc));
        self.hosted
            .metrics
            .responded(Side::Api, protocol, response.status());
        response
    }
}

// === impl Connection ===

impl Drop for Connection {
    fn drop(&mut self) {
        self.hosted.limits.lock().disconnect(self.ip);
    }
}
