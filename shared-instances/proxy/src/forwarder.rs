//! The listener that daprd uses as its app port. It forwards each call to one of the app's
//! endpoints.
//!
//! [`Forwarder`] classifies each call, and applies the rules for the [app's location](AppLocation).
//! The modules below it have one concern each:
//!
//! - `dispatcher` sends a call, and retries it if that is safe.
//! - `balancer` tracks the endpoints and their load, and reserves an endpoint for each call.
//! - `health` checks the endpoints, and `app_config_drift` detects changes in their configuration.
//! - `events` finds the source of an event, and the limit that its Component sets.
//! - `handlers` asks a pod which events it can handle.
//! - `subscriptions` finds the pod that must get an update of a configuration store.
//! - `startup` keeps daprd waiting until the app responds, and `unready` asks pods that are not
//!   ready.
//! - `knative` and `tunnels` handle the endpoints that are not pods.

mod app_config_drift;
mod balancer;
mod dispatcher;
mod events;
mod failure;
mod handlers;
mod health;
mod knative;
mod startup;
mod subscriptions;
mod tunnels;
mod unready;

use std::{
    net::IpAddr,
    sync::{Arc, OnceLock},
    time::Duration,
};

use http::{HeaderValue, Method, Request, Response, StatusCode, request::Parts};
use hyper::body::Incoming;
use parking_lot::Mutex;
use tokio::{sync::broadcast, time::Instant};
use tokio_util::sync::CancellationToken;
use trilby_crds::shared_instance::Client;
use trilby_net::Listener;
use trilby_proxy_core::{
    access::ActorTypes,
    actors::Presence,
    endpoint::Endpoint,
    hold_queue::{Bounds, HoldError},
    lanes::{EventLimits, HEADER as LANE_HEADER},
    lifecycle::Input,
    pool::{Counts, Locality, Pool},
    route::{self, AppCall},
    routing::Routing,
    tunnels::TooManyTunnels,
};
use trilby_runtime::chain;

use crate::{
    body::{Body, ReplayBody},
    concurrency::ConcurrencyLimit,
    endpoints::Host,
    exclusive::{Delivery, Exclusive},
    location::AppLocation,
    metrics::{GaugeGuard, Metrics, Side},
    report::Report,
    request_protocol::RequestProtocol,
    response,
    server::{ConnectionLifetime, Handler, IDLE_TIMEOUT, Server},
    tls::RelayKeys,
    upstream::{self, Upstream},
};
use app_config_drift::AppConfig;
use balancer::Balancer;
use dispatcher::Dispatcher;
use failure::Failure;
use subscriptions::Subscriptions;

pub use health::{Checks, Protocol};
pub(crate) use tunnels::TunnelEndpoint;

/// Maximum number of concurrent HTTP/2 streams per connection from daprd. daprd opens one
/// connection per 100 concurrent gRPC calls. Calls that wait for an endpoint also occupy streams.
const MAX_STREAMS: u32 = 1_024;

/// Number of observations that are buffered for daprd's life cycle. Only the latest ones matter.
const MAX_OBSERVATIONS: usize = 16;

/// The forwarder's settings.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Settings for preferring nearby endpoints.
    pub locality: Locality,
    /// Limits for calls that wait for an endpoint.
    pub hold: Bounds,
    /// Timeout for connecting to an endpoint.
    pub connect: Duration,
    /// IP address of this pod, if it is known. It identifies this replica to the others.
    pub own: Option<IpAddr>,
    /// Where the app runs.
    pub location: AppLocation,
    /// How long daprd's startup requests wait for an expected client.
    pub client_wait: Duration,
    /// The token with which the proxy authenticates to the app. daprd does not hold it, because daprd
    /// would send it to every URL that it invokes.
    pub app_token: Option<HeaderValue>,
    /// How the app's pods are called.
    pub pods: PodChannel,
    /// Health check settings. `None` disables health checks.
    pub checks: Option<Checks>,
}

/// How the forwarder calls the app's pods.
#[derive(Clone, Debug, Default)]
pub struct PodChannel {
    /// The keys for the pods with a relay, and the app's port.
    pub relays: Option<(RelayKeys, u16)>,
    /// True if the pods without a relay require TLS.
    pub tls: bool,
    /// The limit that the endpoints without a relay share. A relay enforces the limit for its own pod.
    pub limit: ConcurrencyLimit,
}

/// Delivers daprd's calls to the app's endpoints.
#[derive(Debug)]
pub struct Forwarder {
    settings: Settings,
    balancer: Arc<Balancer>,
    subscriptions: Subscriptions,
    dispatcher: Dispatcher,
    config: AppConfig,
    exclusive: Arc<Exclusive>,
    event_limits: Mutex<Arc<EventLimits>>,
    observations: broadcast::Sender<Input>,
    first_startup_request: OnceLock<Instant>,
    metrics: Metrics,
    report: Report,
}

// === impl Settings ===

impl Settings {
    fn upstream(&self) -> Upstream {
        let authority = self.location.host().map(Host::authority);
        let mut upstream =
            Upstream::new(self.connect, authority).with_token(self.app_token.clone());
        if self.pods.tls {
            upstream = upstream.with_app_tls();
        }
        if let Some((keys, app_port)) = self.pods.relays.clone() {
            upstream = upstream.with_relays(keys, app_port);
        }
        upstream
    }
}

// === impl Forwarder ===

impl Forwarder {
    /// Creates a forwarder without endpoints.
    pub fn new(settings: Settings, metrics: Metrics, report: Report) -> Arc<Self> {
        let observations = broadcast::Sender::new(MAX_OBSERVATIONS);
        let pool = Pool::new(settings.locality.clone(), settings.checks.is_some());
        let routing = Routing::new(pool, settings.hold);
        let balancer = Balancer::new(
            routing,
            observations.clone(),
            metrics.clone(),
            report.clone(),
        );
        let upstream = settings.upstream();
        let limit = settings.pods.limit.clone();
        let is_knative = settings.location.is_knative();
        Arc::new(Self {
            subscriptions: Subscriptions::new(balancer.clone(), report.clone()),
            dispatcher: Dispatcher::new(balancer.clone(), upstream.clone(), limit, metrics.clone()),
            config: AppConfig::new(balancer.clone(), upstream, report.clone(), is_knative),
            exclusive: Exclusive::new(settings.hold, metrics.clone()),
            event_limits: Mutex::default(),
            settings,
            balancer,
            observations,
            first_startup_request: OnceLock::new(),
            metrics,
            report,
        })
    }

    /// Serves daprd's calls on `listener` until shutdown.
    pub async fn serve(self: Arc<Self>, listener: Listener, lifetime: ConnectionLifetime) {
        let server = Server {
            handler: self,
            windows: upstream::windows(MAX_STREAMS),
            // Only daprd can reach this port, so unused connections need no short timeout.
            first_call: IDLE_TIMEOUT,
            lifetime,
        };
        server.run(listener).await;
    }

    /// Checks the health of the endpoints until `stopping` is canceled.
    pub async fn check(self: Arc<Self>, stopping: CancellationToken) {
        match &self.settings.checks {
            Some(checks) => {
                checks
                    .run(&self.balancer, self.dispatcher.upstream(), stopping)
                    .await;
            }
            None => stopping.cancelled().await,
        }
    }

    /// Requests a restart of daprd whenever the app's configuration changes, until `stopping` is
    /// canceled.
    pub async fn watch_config(self: Arc<Self>, stopping: CancellationToken) {
        // The revisions of a Knative Service share one address, so polling cannot distinguish them.
        if self.settings.location.is_knative() {
            return stopping.cancelled().await;
        }
        self.config.watch(stopping).await;
    }

    /// Replaces the app's endpoints, other than its tunnels.
    pub fn set_endpoints(&self, endpoints: Vec<Endpoint>) {
        self.balancer.set_pods(endpoints);
    }

    /// Returns the number of endpoints in each state.
    pub fn counts(&self) -> Counts {
        self.balancer.read(|routing| routing.pool().counts())
    }

    /// Returns the number of calls that are waiting for an endpoint.
    pub fn pending(&self) -> usize {
        self.balancer.read(Routing::held)
    }

    /// Subscribes to what daprd's calls reveal about its life cycle.
    pub(crate) fn observations(&self) -> broadcast::Receiver<Input> {
        self.observations.subscribe()
    }

    /// Returns the state that decides which replica delivers the events of exclusive bindings.
    pub fn exclusive(&self) -> &Arc<Exclusive> {
        &self.exclusive
    }

    /// Returns what this replica reports to the controller.
    pub fn report(&self) -> &Report {
        &self.report
    }

    /// Returns what this replica knows about the actor with this key.
    pub(crate) fn presence(&self, actor: u64) -> Presence {
        self.balancer.read(|routing| routing.presence(actor))
    }

    pub(crate) fn subscriptions(&self) -> &Subscriptions {
        &self.subscriptions
    }

    /// Adds a tunnel that is not ready yet.
    pub(crate) fn open_tunnel(
        &self,
        client: Client,
        session: &str,
        actor_types: ActorTypes,
    ) -> Result<TunnelEndpoint, TooManyTunnels> {
        let upstream = self.dispatcher.upstream();
        TunnelEndpoint::open(&self.balancer, upstream, client, session, actor_types)
    }

    async fn respond(
        &self,
        request: Request<Incoming>,
        grpc: bool,
    ) -> Result<Response<Body>, Failure> {
        let (mut parts, body) = request.into_parts();
        let body = ReplayBody::new(body);
        let health = self.settings.checks.as_ref().map(|checks| &*checks.path);
        let call = route::app_call(
            parts.method.as_str(),
            parts.uri.path(),
            &parts.headers,
            health,
        );
        parts.headers.remove(route::INVOKED);
        parts.headers.remove(LANE_HEADER);
        match call {
            AppCall::Health => Ok(self.health(grpc)),
            AppCall::Startup(route) => self.respond_to_startup_request(&parts, &body, &route).await,
            AppCall::Event => match self.delivery(&parts, &body).await {
                Delivery::Deliver => self.forward_event(&parts, &body).await,
                Delivery::Drop => {
                    tracing::debug!("left an event of an exclusive binding to the leader");
                    Ok(acknowledgment(grpc))
                }
                Delivery::Unknown => Err(Failure::NoLeader),
            },
            AppCall::ConfigurationUpdate => {
                let (route, body) = self.subscriptions.address(&mut parts, body).await?;
                let delivered = self.dispatcher.deliver(&parts, &body, &route).await?;
                Ok(delivered.into_response())
            }
            AppCall::Locate => {
                let own = self.settings.own.map(|ip| ip.to_string());
                Ok(Response::new(own.unwrap_or_default().into()))
            }
            AppCall::Other(route) => match self.dispatcher.deliver(&parts, &body, &route).await {
                // The actor has ended with its pod.
                Err(Failure::Held(HoldError::ActorGone)) if parts.method == Method::DELETE => {
                    Ok(acknowledgment(grpc))
                }
                delivered => Ok(delivered?.into_response()),
            },
        }
    }

    /// Responds to daprd's health check. The app counts as healthy if it has a healthy endpoint or
    /// is scaled to zero.
    fn health(&self, grpc: bool) -> Response<Body> {
        if self
            .balancer
            .read(|routing| routing.pool().app_is_healthy())
        {
            return response::done(grpc);
        }
        let reason = "no endpoint of the app is healthy";
        tracing::debug!(reason, "reported the app as unhealthy");
        response::Rejection::Unavailable.response(grpc, reason)
    }

    /// Decides whether this replica delivers an event. Only the leader delivers the events of an
    /// exclusive binding.
    async fn delivery(&self, parts: &Parts, body: &ReplayBody) -> Delivery {
        if self.exclusive.is_exclusive(parts, body).await {
            self.exclusive.delivery().await
        } else {
            Delivery::Deliver
        }
    }

    async fn forward_event(
        &self,
        parts: &Parts,
        body: &ReplayBody,
    ) -> Result<Response<Body>, Failure> {
        let (route, body) = self.event_route(parts, body).await?;
        let location = &self.settings.location;
        let has_clients = |routing: &Routing| routing.tunnels().clients().next().is_some();
        let delivered = if location.is_knative() {
            knative::deliver_event(&self.dispatcher, parts, &body, &route).await?
        } else if location.expects_client() || self.balancer.read(has_clients) {
            self.dispatcher
                .deliver_repeatedly(parts, &body, &route)
                .await?
        } else {
            self.dispatcher.deliver(parts, &body, &route).await?
        };
        // daprd discards an event after status 404 (Dapr: `pkg/runtime/subscription/postman`). The
        // event must be delivered again if the endpoint may lack a route that another one has, or that
        // it has once it is ready.
        let may_lack_route = location.expects_client()
            || location.is_knative()
            || delivered.permit.destination().is_tunnel()
            || self.counts().ready == 0;
        if may_lack_route && delivered.is_not_found() {
            return Err(Failure::NotFound);
        }
        Ok(delivered.into_response())
    }
}

impl Handler for Arc<Forwarder> {
    type Connection = GaugeGuard;

    const SIDE: Side = Side::App;

    fn accept(&self, _client: IpAddr) -> Option<GaugeGuard> {
        Some(GaugeGuard::new(self.metrics.connections(Side::App)))
    }

    async fn call(
        &self,
        _connection: Arc<GaugeGuard>,
        request: Request<Incoming>,
    ) -> Response<Body> {
        let metrics = &self.metrics;
        let protocol = RequestProtocol::of(&request);
        let grpc = protocol.expects_grpc_status();
        let response = self.respond(request, grpc).await.unwrap_or_else(|failure| {
            tracing::debug!(
                reason = chain(&failure),
                "failed to deliver a call to the app"
            );
            metrics.rejected(Side::App, failure.reason());
            failure.response(grpc)
        });
        metrics.responded(Side::App, protocol, response.status());
        response
    }
}

/// Returns a successful response to a call that this replica does not need to deliver.
fn acknowledgment(grpc: bool) -> Response<Body> {
    if grpc {
        response::done(true)
    } else {
        // daprd treats any status other than 200 as a failure.
        response::empty(StatusCode::OK)
    }
}
