//! The listeners through which apps reach daprd's API. These listeners authenticate clients and
//! enforce per-client limits.

mod call;
mod tokens;

use std::{
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use http::{Request, Response};
use hyper::body::Incoming;
use parking_lot::Mutex;
use tokio_rustls::TlsAcceptor;
use trilby_net::Listener;
use trilby_proxy_core::{
    limits::{Bounds, Limits},
    source::IpRange,
};

use crate::{
    body::Body,
    forwarder::{Forwarder, protocol},
    metrics::{GaugeGuard, Metrics, Side},
    server::{App, ConnectionLifetime, Server},
    upstream::Upstream,
};

pub(crate) use call::prepare_for_daprd;
pub use tokens::{DaprdToken, TokenFile};

/// Timeout for the first request on a connection. It is long because some clients connect well
/// before they send a request.
pub(crate) const FIRST_CALL_TIMEOUT: Duration = Duration::from_secs(30);

/// Settings that control access to daprd's API.
#[derive(Debug)]
pub struct Settings {
    /// Limits for each client.
    pub bounds: Bounds,
    /// Address ranges that may connect. If this list is empty and `app` is `None`, all addresses
    /// may connect.
    pub sources: Vec<IpRange>,
    /// If set, the app's pods may also connect. This forwarder provides the addresses of these
    /// pods.
    pub app: Option<Arc<Forwarder>>,
    /// The valid API tokens. If `None`, no token is required.
    pub tokens: Option<TokenFile>,
    /// The API token that is sent to daprd.
    pub daprd_token: DaprdToken,
}

/// Authenticates and limits calls to daprd's API.
#[derive(Debug)]
pub struct Guard {
    settings: Settings,
    limits: Mutex<Limits>,
    metrics: Metrics,
    upstream: Upstream,
}

/// A listener that accepts requests from apps and forwards them to one of daprd's ports.
#[derive(Clone, Debug)]
struct GuardedPort {
    guard: Arc<Guard>,
    to: SocketAddr,
}

/// A client's connection. It counts toward the client's limit until it is dropped.
#[derive(Debug)]
pub(crate) struct Client {
    guard: Arc<Guard>,
    ip: IpAddr,
    upstream: std::sync::OnceLock<Upstream>,
    _open: GaugeGuard,
}

// === impl Guard ===

impl Guard {
    /// Creates the access control for daprd's API. `connect` is the timeout for connecting to
    /// daprd.
    pub fn new(settings: Settings, connect: Duration, metrics: Metrics) -> Arc<Self> {
        Arc::new(Self {
            limits: Mutex::new(Limits::new(settings.bounds)),
            settings,
            metrics,
            upstream: Upstream::new(connect, None),
        })
    }

    /// Serves apps on `listener` until shutdown, and forwards their requests to daprd at `to`.
    pub async fn serve(
        self: Arc<Self>,
        listener: Listener,
        tls: Option<TlsAcceptor>,
        to: SocketAddr,
        lifetime: ConnectionLifetime,
    ) {
        let streams = self.settings.bounds.requests;
        let app = GuardedPort { guard: self, to };
        Server {
            app,
            tls,
            streams,
            first_call: FIRST_CALL_TIMEOUT,
            lifetime,
        }
        .run(listener)
        .await;
    }

    fn allows(&self, ip: IpAddr) -> bool {
        let Settings { sources, app, .. } = &self.settings;
        let allows_all = sources.is_empty() && app.is_none();
        allows_all
            || sources.iter().any(|range| range.contains(ip))
            || app.as_ref().is_some_and(|app| app.knows_ip(ip))
    }
}

impl App for GuardedPort {
    type Connection = Client;

    fn accept(&self, ip: IpAddr) -> Option<Client> {
        let guard = &self.guard;
        if !guard.allows(ip) {
            guard.metrics.rejected(Side::Api, "source");
            return None;
        }
        if guard.limits.lock().connect(ip).is_err() {
            guard.metrics.rejected(Side::Api, "connections");
            return None;
        }
        Some(Client {
            guard: guard.clone(),
            ip,
            upstream: std::sync::OnceLock::new(),
            _open: GaugeGuard::new(guard.metrics.connections(Side::Api)),
        })
    }

    async fn call(&self, client: Arc<Client>, request: Request<Incoming>) -> Response<Body> {
        let protocol = protocol(&request);
        let response = self.guard.respond(&client, self.to, request).await;
        let status = response.status();
        self.guard.metrics.responded(Side::Api, protocol, status);
        response
    }
}

// === impl Client ===

impl Client {
    /// Returns the HTTP clients that forward this connection's requests to daprd. For each incoming
    /// connection, the proxy opens a separate HTTP/2 connection to daprd.
    fn upstream(&self) -> &Upstream {
        self.upstream
            .get_or_init(|| self.guard.upstream.with_own_http2())
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        self.guard.limits.lock().disconnect(self.ip);
    }
}
