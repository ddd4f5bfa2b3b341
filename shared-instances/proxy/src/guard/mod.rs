//! The ports for apps, which check and limit requests to daprd's API.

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
    source::Range,
};

use crate::{
    body::Body,
    forwarder::{Forwarder, protocol},
    metrics::{GaugeGuard, Metrics, Side},
    server::{App, ConnectionLifetime, Server},
    upstream::Upstream,
};

pub use tokens::{OwnToken, TokenFile};

/// The timeout of the first request on a connection: some clients connect early.
const FIRST_CALL_TIMEOUT: Duration = Duration::from_secs(30);

/// The guard's settings.
#[derive(Debug)]
pub struct Settings {
    /// The limits of each client.
    pub bounds: Bounds,
    /// Which addresses may connect; all if there are none and `app` is not set either.
    pub sources: Vec<Range>,
    /// Also allows the addresses of the app's endpoints.
    pub app: Option<Arc<Forwarder>>,
    /// The valid API tokens; without, none is required.
    pub tokens: Option<TokenFile>,
    /// The token for daprd.
    pub own: OwnToken,
}

/// Checks and limits the calls of daprd's API.
#[derive(Debug)]
pub struct Guard {
    settings: Settings,
    limits: Mutex<Limits>,
    metrics: Metrics,
    upstream: Upstream,
}

/// A port for apps in front of one of daprd's.
#[derive(Clone, Debug)]
struct GuardedPort {
    guard: Arc<Guard>,
    to: SocketAddr,
}

/// A client's connection, counted until it is dropped.
#[derive(Debug)]
pub(crate) struct Client {
    guard: Arc<Guard>,
    ip: IpAddr,
    upstream: std::sync::OnceLock<Upstream>,
    _open: GaugeGuard,
}

// === impl Guard ===

impl Guard {
    /// A guard without connections.
    pub fn new(settings: Settings, connect: Duration, metrics: Metrics) -> Arc<Self> {
        Arc::new(Self {
            limits: Mutex::new(Limits::new(settings.bounds)),
            settings,
            metrics,
            upstream: Upstream::new(connect),
        })
    }

    /// Serves the apps on a port, with daprd's at `to` behind it, until it is stopping.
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
            guard.metrics.refused(Side::Api, "source");
            return None;
        }
        if guard.limits.lock().connect(ip).is_err() {
            guard.metrics.refused(Side::Api, "connections");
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
        self.guard.metrics.answered(Side::Api, protocol, status);
        response
    }
}

// === impl Client ===

impl Client {
    /// Each client has its own HTTP/2 connection to daprd.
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
