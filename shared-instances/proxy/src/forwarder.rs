//! The listener that daprd uses as its app port. It forwards each call to one of the app's
//! endpoints.

mod app_config_drift;
mod call_permit;
mod deliver;
mod health;
mod kind;
mod knative;
mod tunnels;

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use http::{HeaderValue, Request, Response, StatusCode, Version, request::Parts, uri::Authority};
use hyper::body::Incoming;
use parking_lot::{Mutex, MutexGuard};
use tokio::{sync::watch, time::Instant};
use trilby_crds::shared_instance::Client;
use trilby_net::Listener;
use trilby_proxy_core::{
    actors::Actors,
    endpoint::Endpoint,
    hold_queue::{Bounds, HoldError, HoldQueue},
    pool::{Counts, Locality, Pool},
    route::{self, AppCall, Purpose},
    streams::Streams,
    tunnels::{Tunnels, is_tunnel},
};

use crate::{
    body::{Body, GuardedBody, ReplayBody},
    exclusive::{Delivery, Exclusive},
    headers,
    metrics::{GaugeGuard, Metrics, Side},
    response,
    server::{App, ConnectionLifetime, IDLE_TIMEOUT, Server},
    upstream::Upstream,
};
use app_config_drift::AppConfigRequests;
use call_permit::CallPermit;
use deliver::Failure;

pub use health::{Checks, Protocol};
pub use kind::AppKind;
pub(crate) use tunnels::TunnelEndpoint;

/// Maximum number of concurrent HTTP/2 streams per connection from daprd. daprd opens one
/// connection per 100 concurrent gRPC calls. Calls that wait for an endpoint also occupy streams.
const MAX_STREAMS: u32 = 1_024;

/// Maximum size of a response that the proxy reads itself, in bytes. Such responses hold the app's
/// configuration or its health.
const MAX_RESPONSE_BYTES: usize = 1 << 20;

/// The forwarder's settings.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Settings for preferring nearby endpoints.
    pub locality: Locality,
    /// Limits for calls that wait for an endpoint.
    pub hold: Bounds,
    /// Timeout for connecting to an endpoint.
    pub connect: Duration,
    /// The name under which requests address the app. An ingress routes requests by this name.
    /// `None` keeps the `Host` header that daprd sent.
    pub authority: Option<Authority>,
    /// Where the app runs.
    pub kind: AppKind,
    /// The token with which the proxy authenticates to the app. daprd does not hold it, because daprd
    /// would send it to every URL that it invokes.
    pub app_token: Option<HeaderValue>,
    /// Health check settings. `None` disables health checks.
    pub checks: Option<Checks>,
    /// Coordination with the other instances. `None` if no Lease is configured.
    pub exclusive: Option<Arc<Exclusive>>,
}

/// Delivers daprd's calls to the app's endpoints.
#[derive(Debug)]
pub struct Forwarder {
    state: Mutex<State>,
    /// Notifies waiting calls that they should retry.
    changes: watch::Sender<()>,
    upstream: Upstream,
    /// Clients for forwarded calls. Each client has its own HTTP/2 connection to every endpoint.
    connections: Mutex<Vec<Upstream>>,
    kind: AppKind,
    checks: Option<Checks>,
    exclusive: Option<Arc<Exclusive>>,
    config_requests: AppConfigRequests,
    clients: watch::Sender<Vec<Client>>,
    first_startup_request: OnceLock<Instant>,
    metrics: Metrics,
}

#[derive(Debug)]
struct State {
    /// The endpoints other than tunnels.
    pods: Vec<Endpoint>,
    tunnels: Tunnels,
    /// The last time at which a client was known to replace the pods.
    last_replaced: Option<Instant>,
    pool: Pool,
    streams: Streams,
    actors: Actors,
    hold_queue: HoldQueue,
}

// === impl Forwarder ===

impl Forwarder {
    /// Creates a forwarder without endpoints.
    pub fn new(settings: Settings, metrics: Metrics) -> Arc<Self> {
        let Settings {
            locality,
            hold,
            connect,
            authority,
            kind,
            app_token,
            checks,
            exclusive,
        } = settings;
        let state = State {
            pods: Vec::new(),
            tunnels: Tunnels::default(),
            last_replaced: None,
            pool: Pool::new(locality, checks.is_some()),
            streams: Streams::default(),
            actors: Actors::default(),
            hold_queue: HoldQueue::new(hold),
        };
        metrics.endpoints(Counts::default());
        Arc::new(Self {
            state: Mutex::new(state),
            changes: watch::Sender::new(()),
            upstream: Upstream::new(connect, authority).with_app_token(app_token),
            connections: Mutex::default(),
            kind,
            checks,
            exclusive,
            config_requests: AppConfigRequests::default(),
            clients: watch::Sender::default(),
            first_startup_request: OnceLock::new(),
            metrics,
        })
    }

    /// Serves daprd's calls on `listener` until shutdown.
    pub async fn serve(self: Arc<Self>, listener: Listener, lifetime: ConnectionLifetime) {
        let server = Server {
            app: self,
            tls: None,
            streams: MAX_STREAMS,
            // Only daprd can reach this port, so unused connections need no short timeout.
            first_call: IDLE_TIMEOUT,
            lifetime,
        };
        server.run(listener).await;
    }

    /// Replaces the app's endpoints, other than its tunnels.
    pub fn set_endpoints(&self, endpoints: Vec<Endpoint>) {
        let mut state = self.state.lock();
        state.pods = endpoints;
        self.update_pool(state);
    }

    fn update_pool(&self, mut state: MutexGuard<'_, State>) {
        let State {
            pods,
            tunnels,
            pool,
            actors,
            ..
        } = &mut *state;
        pool.update(tunnels.endpoints(pods));
        actors.retain(|address| pool.knows(address));
        self.metrics.endpoints(pool.counts());
        drop(state);
        self.changes.send_replace(());
    }

    /// Returns the number of endpoints in each state.
    pub fn counts(&self) -> Counts {
        self.state.lock().pool.counts()
    }

    /// Returns the number of calls that are waiting for an endpoint.
    pub fn pending(&self) -> usize {
        self.state.lock().hold_queue.held()
    }

    /// Returns true if any endpoint has this IP address.
    pub fn knows_ip(&self, ip: std::net::IpAddr) -> bool {
        self.state.lock().pool.has_ip(ip)
    }

    /// Returns the state shared with the other instances, or `None` if no Lease is configured.
    pub fn exclusive(&self) -> Option<&Arc<Exclusive>> {
        self.exclusive.as_ref()
    }

    async fn respond(self: &Arc<Self>, request: Request<Incoming>) -> Response<Body> {
        let (mut parts, body) = request.into_parts();
        let body = ReplayBody::new(body);
        let grpc = headers::is_grpc(&parts.headers);
        let reentrant = parts.headers.contains_key(route::REENTRANCY);
        let health = self.checks.as_ref().map(|checks| &*checks.path);
        let call = route::app_call(parts.method.as_str(), parts.uri.path(), health, reentrant);
        if call == AppCall::Health {
            return self.health(grpc);
        }
        if call == AppCall::Any
            && let Some(response) = self.exclusive_response(&parts, &body, grpc).await
        {
            return response;
        }
        let purpose = call.purpose(parts.method.as_str(), parts.uri.path(), &parts.headers);
        parts.headers.remove(route::INVOKED);
        let forwarded = match purpose {
            Purpose::Startup => self.forward_startup_request(&parts, &body, &call).await,
            Purpose::Event => self.forward_event(&parts, &body).await,
            Purpose::Call => self.deliver(&parts, &body, &call).await.map(guarded),
        };
        forwarded.unwrap_or_else(|failure| {
            self.metrics.rejected(Side::App, failure.reason());
            failure.response(grpc)
        })
    }

    async fn forward_startup_request(
        self: &Arc<Self>,
        parts: &Parts,
        body: &ReplayBody,
        call: &AppCall<'_>,
    ) -> Result<Response<Body>, Failure> {
        self.wait_for_client().await;
        let delivered = match self.kind {
            AppKind::Knative { startup_timeout } => {
                self.deliver_to_knative(parts, startup_timeout).await
            }
            // daprd runs no workflows until its startup requests complete, so they must not wait for
            // a client that may never connect.
            AppKind::Clients { .. } if self.counts().ready == 0 => {
                Err(HoldError::NoEndpoint.into())
            }
            _ => self.deliver(parts, body, call).await,
        };
        self.record_config(parts, delivered).await
    }

    async fn forward_event(
        self: &Arc<Self>,
        parts: &Parts,
        body: &ReplayBody,
    ) -> Result<Response<Body>, Failure> {
        let (response, permit) = self.deliver_event(parts, body).await?;
        // daprd discards an event after status 404 (Dapr: `pkg/runtime/subscription/postman`). The
        // event must be delivered again if the endpoint may lack a route that another one has.
        let may_lack_route = self.kind != AppKind::Pods || is_tunnel(permit.address);
        if may_lack_route && knative::is_not_found(&response) {
            return Err(Failure::NotFound);
        }
        Ok(guarded((response, permit)))
    }

    /// Returns the proxy's own response to an exclusive binding's event that this instance does not
    /// deliver. Returns `None` if the request should be forwarded to the app.
    async fn exclusive_response(
        &self,
        parts: &Parts,
        body: &ReplayBody,
        grpc: bool,
    ) -> Option<Response<Body>> {
        let exclusive = self.exclusive.as_ref()?;
        if !exclusive.is_exclusive(parts, body).await {
            return None;
        }
        match exclusive.delivery().await {
            Delivery::Deliver => None,
            Delivery::Drop if grpc => Some(response::done(true)),
            // daprd treats any status other than 200 as a failure.
            Delivery::Drop => Some(response::empty(StatusCode::OK)),
            Delivery::Unknown => {
                self.metrics.rejected(Side::App, "no_leader");
                let message =
                    "failed to deliver the event: the instances of this app have no leader";
                Some(response::Rejection::Unavailable.response(grpc, message))
            }
        }
    }

    /// Responds to daprd's health check. The app counts as healthy if it has a healthy endpoint or
    /// is scaled to zero.
    fn health(&self, grpc: bool) -> Response<Body> {
        if self.state.lock().pool.app_is_healthy() {
            return response::done(grpc);
        }
        response::Rejection::Unavailable.response(grpc, "no endpoint of the app is healthy")
    }
}

impl App for Arc<Forwarder> {
    type Connection = GaugeGuard;

    fn accept(&self, _client: std::net::IpAddr) -> Option<GaugeGuard> {
        Some(GaugeGuard::new(self.metrics.connections(Side::App)))
    }

    async fn call(
        &self,
        _connection: Arc<GaugeGuard>,
        request: Request<Incoming>,
    ) -> Response<Body> {
        let protocol = protocol(&request);
        let response = self.respond(request).await;
        let status = response.status();
        self.metrics.responded(Side::App, protocol, status);
        response
    }
}

/// Keeps a call's permit until its response has ended.
fn guarded((response, permit): (Response<Incoming>, CallPermit)) -> Response<Body> {
    response.map(|body| GuardedBody::boxed(body, permit))
}

/// Returns the value of the `protocol` metric label for a request.
pub(crate) fn protocol(request: &Request<Incoming>) -> &'static str {
    match request.version() {
        Version::HTTP_2 if headers::is_grpc(request.headers()) => "grpc",
        Version::HTTP_2 => "http2",
        _ => "http1",
    }
}
