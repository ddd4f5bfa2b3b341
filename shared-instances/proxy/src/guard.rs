//! The listeners through which apps reach daprd's API. These listeners authenticate clients and
//! enforce per-client limits.

mod actor_streams;
mod budget;
mod fair_share;
mod sizes;
mod subscribers;
mod tokens;
mod unread;
mod workers;

use std::{
    net::{IpAddr, SocketAddr},
    sync::{Arc, OnceLock},
    time::Instant,
};

use futures::future::{Either, OptionFuture};
use http::{HeaderMap, HeaderValue, Request, Response};
use hyper::body::Incoming;
use parking_lot::Mutex;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;
use trilby_model::shared::Problem;
use trilby_net::{Listener, Quota, Share};
use trilby_proxy_core::{
    envelope, heartbeat,
    limits::{Bounds, LimitExceeded, Limits},
    resume::Kind,
    route::{self, ApiCall, TOKEN},
};

use crate::{
    body::{Body, GuardedBody, ReplayBody},
    daprd,
    heartbeats::Heartbeats,
    metrics::{GaugeGuard, Metrics, Side},
    replicas::{Caller, Replicas, Sent},
    request_protocol::RequestProtocol,
    response::{self, Rejection},
    server::{CloseConnection, ConnectionLifetime, FIRST_CALL_TIMEOUT, Handler, Server},
    tls::RelayKeys,
    upstream::{self, SendError, Upstream},
};

use actor_streams::ActorStreams;
use fair_share::{FairShare, Overload};
use subscribers::Subscribers;
pub use tokens::TokenFile;

/// Settings that control access to daprd's API.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Limits for each client.
    pub bounds: Bounds,
    /// The memory limit of daprd, in bytes.
    pub daprd_memory_limit: Option<u64>,
    /// The memory limit of the proxy, in bytes.
    pub proxy_memory_limit: Option<u64>,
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
    fair_share: FairShare,
    subscribers: Arc<Subscribers>,
    actor_streams: ActorStreams,
    metrics: Metrics,
    replicas: Arc<Replicas>,
}

/// A listener that accepts requests from apps and forwards them to daprd.
#[derive(Clone)]
struct GuardedPort {
    guard: Arc<Guard>,
    clients: Clients,
}

/// The clients of a listener.
#[derive(Clone)]
enum Clients {
    /// Programs that send an API token, and call the API of daprd at `daprd`.
    WithToken {
        tls: Option<TlsAcceptor>,
        daprd: SocketAddr,
        draining: CancellationToken,
    },
    /// Relays, which the TLS handshake authenticates. They call both of daprd's APIs.
    Relays(RelayKeys, Arc<Heartbeats>),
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
            fair_share: FairShare::new(&settings, replicas.clone(), metrics.clone()),
            subscribers: Subscribers::new(replicas.forwarder().clone()),
            actor_streams: ActorStreams::default(),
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
        let clients = Clients::WithToken {
            tls,
            daprd: to,
            draining: lifetime.draining.clone(),
        };
        self.serve_clients(listener, clients, lifetime).await;
    }

    /// Serves relays on `listener` until shutdown.
    pub async fn serve_relays(
        self: Arc<Self>,
        listener: Listener,
        keys: RelayKeys,
        heartbeats: Arc<Heartbeats>,
        lifetime: ConnectionLifetime,
    ) {
        // The heartbeats move a relay. A GOAWAY frame would only race with its calls.
        let lifetime = ConnectionLifetime::until_stopped(lifetime.stopping, lifetime.drain_timeout);
        self.serve_clients(listener, Clients::Relays(keys, heartbeats), lifetime)
            .await;
    }

    async fn serve_clients(
        self: Arc<Self>,
        listener: Listener,
        clients: Clients,
        lifetime: ConnectionLifetime,
    ) {
        let server = Server {
            windows: upstream::windows(self.settings.bounds.requests),
            handler: GuardedPort {
                guard: self,
                clients,
            },
            first_call: FIRST_CALL_TIMEOUT,
            lifetime,
        };
        server.run(listener).await;
    }

    async fn respond(
        self: &Arc<Self>,
        client: &Client,
        clients: &Clients,
        request: Request<Incoming>,
        protocol: RequestProtocol,
    ) -> Response<Body> {
        let grpc = protocol.expects_grpc_status();
        let reject = |rejection: Rejection, reason: &'static str, message: &str| {
            rejection.log(message);
            if rejection == Rejection::Exhausted {
                self.report(Problem::PodAtLimit);
            }
            self.metrics.rejected(Side::Api, reason);
            rejection.response(grpc, message)
        };
        let call = route::api_call(request.method().as_str(), request.uri().path());
        let to = match clients {
            Clients::Relays(..) => self.replicas.daprd_port(protocol),
            Clients::WithToken { daprd, .. }
                if call == ApiCall::Health || self.is_authenticated(request.headers()) =>
            {
                *daprd
            }
            Clients::WithToken { .. } => return self.refuse_token(&request, grpc),
        };
        if call == ApiCall::Shutdown {
            tracing::info!(client = %client.ip, "ignored a request to shut down the shared daprd");
            self.metrics.rejected(Side::Api, "shutdown");
            return response::done(grpc);
        }
        // A pod at its limit must stay ready.
        let is_probe = call == ApiCall::Health && matches!(clients, Clients::Relays(..));
        let admitted =
            OptionFuture::from((!is_probe).then(|| self.admit(client.ip, request.uri().path())));
        let Ok(slot) = admitted.await.transpose() else {
            let version = request.version();
            let body = ReplayBody::new(request.into_body());
            Box::pin(fair_share::discard(version, body)).await;
            let message = "too many concurrent requests from this client";
            return reject(Rejection::Exhausted, "requests", message);
        };
        let in_flight = GaugeGuard::new(self.metrics.in_flight(Side::Api));
        let sent = match self.forward(client, clients, to, request).await {
            Ok(sent) => sent,
            Err(overload) => return reject(Rejection::Exhausted, "share", overload.message()),
        };
        match sent {
            Ok(mut response) => {
                // An invoked app must not be able to make a relay repeat the call.
                response.headers_mut().remove(envelope::HEADER);
                response.map(|body| GuardedBody::boxed(body, (slot, in_flight)))
            }
            Err(error) => {
                let (rejection, message) = daprd::rejection(&error);
                let mut response = reject(rejection, rejection.reason(), message);
                if matches!(error, SendError::NotSent) {
                    clients.send_elsewhere(&mut response);
                }
                response
            }
        }
    }

    fn report(&self, problem: Problem) {
        self.replicas.forwarder().report().add(problem);
    }

    fn refuse_token(&self, request: &Request<Incoming>, grpc: bool) -> Response<Body> {
        let rejection = Rejection::Unauthenticated;
        let problem = if request.headers().contains_key(TOKEN) {
            rejection.log("the request's token is not an API token of this instance");
            Problem::InvalidToken
        } else {
            rejection.log("the request has no dapr-api-token header");
            Problem::MissingToken
        };
        // A scanner or a load balancer's health check must not make the instance unready.
        let path = request.uri().path();
        if grpc || path.starts_with("/v1.0") || route::is_invocation(path, request.headers()) {
            self.report(problem);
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

    async fn forward(
        &self,
        client: &Client,
        clients: &Clients,
        to: SocketAddr,
        request: Request<Incoming>,
    ) -> Result<Sent, Overload> {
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
        let kind = Kind::of(parts.uri.path(), &parts.headers);
        let send = |parts, body| async move {
            let send = |body| self.replicas.send(caller, parts, body);
            match (kind, clients) {
                (Some(Kind::Worker), Clients::WithToken { draining, .. }) => {
                    let replicas = self.replicas.clone();
                    Box::pin(workers::until_drained(
                        send(body),
                        draining.clone(),
                        replicas,
                    ))
                    .await
                }
                (Some(Kind::Topic), _) => {
                    Box::pin(self.subscribers.open(client.ip, body, send)).await
                }
                (Some(Kind::Actors), _) => Box::pin(self.actor_streams.open(body, send)).await,
                _ => send(body).await,
            }
        };
        let body = ReplayBody::new(body);
        self.fair_share.send(client.ip, parts, body, send).await
    }

    /// Returns true if the client has dialed this pod, and not the Service. Only HTTP/2 shows that.
    fn is_called_by_address(&self, request: &Request<Incoming>) -> bool {
        let host = request.uri().host().unwrap_or_default();
        let dialed = host.trim_matches(['[', ']']).parse();
        dialed.is_ok_and(|dialed| Some(dialed) == self.replicas.settings().own)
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

// === impl Clients ===

impl Clients {
    /// Makes the client of a call that daprd has not received use another replica.
    fn send_elsewhere(&self, response: &mut Response<Body>) {
        match self {
            Self::WithToken { .. } => drop(response.extensions_mut().insert(CloseConnection)),
            Self::Relays(_, heartbeats) => {
                heartbeats.check_now();
                let verdict = HeaderValue::from_static(envelope::NOT_DELIVERED);
                response.headers_mut().insert(envelope::HEADER, verdict);
            }
        }
    }
}

// === impl GuardedPort ===

impl Handler for GuardedPort {
    type Connection = Client;

    fn tls(&self) -> Option<TlsAcceptor> {
        match &self.clients {
            Clients::WithToken { tls, .. } => tls.clone(),
            Clients::Relays(keys, _) => Some(keys.acceptor()),
        }
    }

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
        if let Clients::Relays(_, heartbeats) = &self.clients
            && request.uri().path() == heartbeat::PATH
        {
            return heartbeats.response();
        }
        let protocol = RequestProtocol::of(&request);
        let is_relay = matches!(self.clients, Clients::Relays(..));
        let may_close = is_relay && !self.guard.is_called_by_address(&request);
        let mut response = self
            .guard
            .respond(&client, &self.clients, request, protocol)
            .await;
        // Behind a service mesh, a relay calls the Service, and only a new connection moves it.
        if let Clients::Relays(_, heartbeats) = &self.clients
            && may_close
            && (heartbeats.is_draining() || response.headers().contains_key(envelope::HEADER))
        {
            response.extensions_mut().insert(CloseConnection);
        }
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
