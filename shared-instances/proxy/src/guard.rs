//! The listeners through which apps reach daprd's API. These listeners authenticate clients and
//! enforce per-client limits.

mod tokens;

use std::{
    net::{IpAddr, SocketAddr},
    sync::{Arc, OnceLock},
    time::Instant,
};

use futures::future::Either;
use http::{HeaderMap, Request, Response};
use hyper::body::Incoming;
use parking_lot::Mutex;
use tokio_rustls::TlsAcceptor;
use trilby_model::shared::Problem;
use trilby_net::{Listener, Quota, Share};
use trilby_proxy_core::{
    limits::{Bounds, LimitExceeded, Limits},
    route::{self, ApiCall, TOKEN},
};

use crate::{
    body::{Body, GuardedBody, ReplayBody},
    daprd,
    metrics::{GaugeGuard, Metrics, Side},
    replicas::{Caller, Replicas, Sent},
    request_protocol::RequestProtocol,
    response::{self, Rejection},
    server::{App, ConnectionLifetime, FIRST_CALL_TIMEOUT, Server},
    upstream::{self, Upstream},
};

pub use tokens::TokenFile;

/// Settings that control access to daprd's API.
#[derive(Debug)]
pub struct Settings {
    /// Limits for each client.
    pub bounds: Bounds,
    /// The valid API tokens. If `None`, no token is required.
    pub tokens: Option<TokenFile>,
}

/// Authenticates and limits calls to daprd's API.
#[derive(Debug)]
pub struct Guard {
    settings: Settings,
    limits: Mutex<Limits>,
    /// The calls of workflow workers that are in flight, by client.
    worker_calls: Quota<IpAddr>,
    metrics: Metrics,
    replicas: Arc<Replicas>,
}

/// A listener that accepts requests from apps and forwards them to one of daprd's ports.
#[derive(Clone, Debug)]
struct GuardedPort {
    guard: Arc<Guard>,
    to: SocketAddr,
}

/// A client's connection. It counts toward the client's limit until it is dropped.
#[derive(Debug)]
struct Client {
    guard: Arc<Guard>,
    ip: IpAddr,
    upstream: OnceLock<Upstream>,
    _open: GaugeGuard,
}

/// Counts a request as in flight until this value is dropped.
struct Running {
    guard: Arc<Guard>,
    ip: IpAddr,
}

/// A request's part of its client's limit on requests, or on the calls of workers.
type Slot = Either<Running, Share<IpAddr>>;

// === impl Guard ===

impl Guard {
    /// Creates the access control for daprd's API.
    pub fn new(settings: Settings, replicas: Arc<Replicas>, metrics: Metrics) -> Arc<Self> {
        Arc::new(Self {
            limits: Mutex::new(Limits::new(settings.bounds)),
            worker_calls: Quota::new(settings.bounds.requests as usize),
            settings,
            metrics,
            replicas,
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
        let windows = upstream::windows(self.settings.bounds.requests);
        let app = GuardedPort { guard: self, to };
        Server {
            app,
            tls,
            windows,
            first_call: FIRST_CALL_TIMEOUT,
            lifetime,
        }
        .run(listener)
        .await;
    }

    async fn respond(
        self: &Arc<Self>,
        client: &Client,
        to: SocketAddr,
        request: Request<Incoming>,
        grpc: bool,
    ) -> Response<Body> {
        let reject = |rejection: Rejection, reason: &'static str, message: &str| {
            rejection.log(message);
            self.metrics.rejected(Side::Api, reason);
            rejection.response(grpc, message)
        };
        let call = route::api_call(request.method().as_str(), request.uri().path());
        if call != ApiCall::Health && !self.is_authenticated(request.headers()) {
            return self.refuse_token(request.headers(), grpc);
        }
        if call == ApiCall::Shutdown {
            tracing::info!(client = %client.ip, "ignored a request to shut down the shared daprd");
            self.metrics.rejected(Side::Api, "shutdown");
            return response::done(grpc);
        }
        let Ok(slot) = self.admit(client.ip, request.uri().path()).await else {
            let message = "too many concurrent requests from this client";
            return reject(Rejection::Exhausted, "requests", message);
        };
        let in_flight = GaugeGuard::new(self.metrics.in_flight(Side::Api));
        match self.forward(client, to, request).await {
            Ok(response) => response.map(|body| GuardedBody::boxed(body, (slot, in_flight))),
            Err(error) => {
                let (rejection, message) = daprd::rejection(&error);
                reject(rejection, rejection.reason(), message)
            }
        }
    }

    fn refuse_token(&self, headers: &HeaderMap, grpc: bool) -> Response<Body> {
        let rejection = Rejection::Unauthenticated;
        if headers.contains_key(TOKEN) {
            rejection.log("the request's token is not an API token of this instance");
        } else {
            rejection.log("the request has no dapr-api-token header");
            let problems = self.replicas.forwarder().problems();
            problems.add(Problem::MissingToken);
        }
        self.metrics.rejected(Side::Api, "token");
        rejection.response(grpc, "the API token is missing or invalid")
    }

    /// Counts a request toward its client's limit. SDKs never send the result of a work item again,
    /// so workers have a limit of their own, and wait for it.
    async fn admit(self: &Arc<Self>, ip: IpAddr, path: &str) -> Result<Slot, LimitExceeded> {
        if route::worker_call(path).is_some() {
            return Ok(Either::Right(self.worker_calls.take(ip).await));
        }
        self.limits.lock().begin(ip, path)?;
        let guard = self.clone();
        Ok(Either::Left(Running { guard, ip }))
    }

    async fn forward(&self, client: &Client, to: SocketAddr, request: Request<Incoming>) -> Sent {
        let (mut parts, body) = request.into_parts();
        if self.settings.tokens.is_some() {
            // Without a token of its own, daprd would pass the client's on to the apps that it calls.
            parts.headers.remove(TOKEN);
        }
        let caller = Caller {
            ip: Some(client.ip),
            upstream: client.upstream(),
            daprd: to,
        };
        self.replicas
            .send(caller, parts, ReplayBody::new(body))
            .await
    }

    fn is_authenticated(&self, headers: &HeaderMap) -> bool {
        let Some(tokens) = &self.settings.tokens else {
            return true;
        };
        let presented = headers
            .get(TOKEN)
            .map_or(&[][..], |presented| presented.as_bytes());
        tokens.accepts(presented, Instant::now())
    }
}

// === impl GuardedPort ===

impl App for GuardedPort {
    type Connection = Client;

    fn accept(&self, ip: IpAddr) -> Option<Client> {
        let guard = &self.guard;
        let connected = guard.limits.lock().connect(ip);
        if let Err(reason) = connected {
            tracing::debug!(client = %ip, %reason, "refused a connection");
            guard.metrics.rejected(Side::Api, "connections");
            return None;
        }
        Some(Client {
            guard: guard.clone(),
            ip,
            upstream: OnceLock::new(),
            _open: GaugeGuard::new(guard.metrics.connections(Side::Api)),
        })
    }

    async fn call(&self, client: Arc<Client>, request: Request<Incoming>) -> Response<Body> {
        let protocol = RequestProtocol::of(&request);
        let grpc = protocol.expects_grpc_status();
        let response = self.guard.respond(&client, self.to, request, grpc).await;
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
            .get_or_init(|| self.guard.replicas.upstream().with_own_http2())
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        self.guard.limits.lock().disconnect(self.ip);
    }
}

// === impl Running ===

impl Drop for Running {
    fn drop(&mut self) {
        self.guard.limits.lock().end(self.ip);
    }
}
