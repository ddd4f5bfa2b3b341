//! The listener that daprd uses as its app port. It forwards each call to one of the app's
//! endpoints.
//!
//! [`Forwarder`] classifies each call, and applies the rules for the [kind of app](AppKind). The
//! modules below it have one concern each:
//!
//! - `dispatcher` sends a call, and retries it if that is safe.
//! - `balancer` tracks the endpoints and their load, and `call_permit` reserves an endpoint.
//! - `health` checks the endpoints, and `app_config_drift` detects changes in their configuration.
//! - `subscriptions` finds the pod that must get an update of a configuration store.
//! - `unready` lets daprd start before a pod is ready.
//! - `knative` and `tunnels` handle the endpoints that are not pods.

mod app_config_drift;
mod balancer;
mod call_permit;
mod dispatcher;
mod failure;
mod health;
mod kind;
mod knative;
mod subscriptions;
mod tunnels;
mod unready;

use std::{
    net::IpAddr,
    sync::{Arc, OnceLock},
    time::Duration,
};

use http::{HeaderValue, Method, Request, Response, StatusCode, request::Parts, uri::Authority};
use hyper::body::Incoming;
use tokio::{sync::watch, time::Instant};
use tokio_util::sync::CancellationToken;
use trilby_crds::shared_instance::Client;
use trilby_net::Listener;
use trilby_proxy_core::{
    access::ActorTypes,
    actors::Presence,
    endpoint::Endpoint,
    hold_queue::{Bounds, HoldError},
    pool::{Counts, Locality, Pool},
    route::{self, AppCall, Route},
    tunnels::{TooManyTunnels, is_tunnel},
};
use trilby_runtime::chain;

use crate::{
    body::{Body, ReplayBody},
    exclusive::{Delivery, Exclusive},
    metrics::{GaugeGuard, Metrics, Side},
    problems::Problems,
    request_protocol::RequestProtocol,
    response,
    server::{App, ConnectionLifetime, IDLE_TIMEOUT, Server},
    upstream::{self, Upstream},
};
use app_config_drift::AppConfig;
use balancer::Balancer;
use dispatcher::{Delivered, Dispatcher};
use failure::Failure;
use subscriptions::Subscriptions;

pub use health::{Checks, Protocol};
pub use kind::AppKind;
pub(crate) use tunnels::TunnelEndpoint;

/// Maximum number of concurrent HTTP/2 streams per connection from daprd. daprd opens one
/// connection per 100 concurrent gRPC calls. Calls that wait for an endpoint also occupy streams.
const MAX_STREAMS: u32 = 1_024;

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
    /// IP address of this pod, if it is known. It identifies this replica to the others.
    pub own: Option<IpAddr>,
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
    own: Option<IpAddr>,
    kind: AppKind,
    balancer: Arc<Balancer>,
    subscriptions: Subscriptions,
    dispatcher: Dispatcher,
    config: AppConfig,
    checks: Option<Checks>,
    exclusive: Option<Arc<Exclusive>>,
    first_startup_request: OnceLock<Instant>,
}

// === impl Forwarder ===

impl Forwarder {
    /// Creates a forwarder without endpoints.
    pub fn new(settings: Settings, metrics: Metrics) -> Arc<Self> {
        let pool = Pool::new(settings.locality, settings.checks.is_some());
        let balancer = Balancer::new(pool, settings.hold, metrics);
        let upstream =
            Upstream::new(settings.connect, settings.authority).with_token(settings.app_token);
        let may_host_actors = !matches!(settings.kind, AppKind::Knative { .. });
        Arc::new(Self {
            own: settings.own,
            kind: settings.kind,
            subscriptions: Subscriptions::new(balancer.clone()),
            dispatcher: Dispatcher::new(balancer.clone(), upstream.clone()),
            config: AppConfig::new(balancer.clone(), upstream, may_host_actors),
            balancer,
            checks: settings.checks,
            exclusive: settings.exclusive,
            first_startup_request: OnceLock::new(),
        })
    }

    /// Serves daprd's calls on `listener` until shutdown.
    pub async fn serve(self: Arc<Self>, listener: Listener, lifetime: ConnectionLifetime) {
        let server = Server {
            app: self,
            tls: None,
            windows: upstream::windows(MAX_STREAMS),
            // Only daprd can reach this port, so unused connections need no short timeout.
            first_call: IDLE_TIMEOUT,
            lifetime,
        };
        server.run(listener).await;
    }

    /// Checks the health of the endpoints until `stopping` is canceled.
    pub async fn check(self: Arc<Self>, stopping: CancellationToken) {
        match &self.checks {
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
        match (self.kind, &self.exclusive) {
            // The revisions of a Knative Service share one address, so polling cannot distinguish
            // them.
            (AppKind::Knative { .. }, _) | (_, None) => stopping.cancelled().await,
            (_, Some(exclusive)) => self.config.watch(exclusive, stopping).await,
        }
    }

    /// Replaces the app's endpoints, other than its tunnels.
    pub fn set_endpoints(&self, endpoints: Vec<Endpoint>) {
        self.balancer.set_pods(endpoints);
    }

    /// Returns the number of endpoints in each state.
    pub fn counts(&self) -> Counts {
        self.balancer.lock().pool.counts()
    }

    /// Returns the number of calls that are waiting for an endpoint.
    pub fn pending(&self) -> usize {
        self.balancer.lock().hold_queue.held()
    }

    /// Returns true while daprd takes events that the app cannot receive, because no pod listens. The
    /// value becomes false when a new daprd sends its startup requests.
    pub(crate) fn is_stranded(&self) -> watch::Receiver<bool> {
        self.balancer.is_stranded.subscribe()
    }

    /// Returns the connected clients, oldest first.
    pub fn clients(&self) -> watch::Receiver<Vec<Client>> {
        self.balancer.clients()
    }

    /// Returns the state shared with the other instances, or `None` if no Lease is configured.
    pub fn exclusive(&self) -> Option<&Arc<Exclusive>> {
        self.exclusive.as_ref()
    }

    /// Returns the problems that this replica has seen.
    pub fn problems(&self) -> &Problems {
        &self.balancer.problems
    }

    /// Returns what this replica knows about the actor with this key.
    pub(crate) fn presence(&self, actor: u64) -> Presence {
        self.balancer.lock().actors.presence(actor)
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
        let health = self.checks.as_ref().map(|checks| &*checks.path);
        let call = route::app_call(
            parts.method.as_str(),
            parts.uri.path(),
            &parts.headers,
            health,
        );
        parts.headers.remove(route::INVOKED);
        match call {
            AppCall::Health => Ok(self.health(grpc)),
            AppCall::Startup(route) => {
                self.balancer.is_stranded.send_replace(false);
                let delivered = self.deliver_startup_request(&parts, &body, &route).await;
                self.config.record(&parts, delivered).await
            }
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
                let own = self.own.map(|ip| ip.to_string());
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
        if self.balancer.lock().pool.app_is_healthy() {
            return response::done(grpc);
        }
        let reason = "no endpoint of the app is healthy";
        tracing::debug!(reason, "reported the app as unhealthy");
        response::Rejection::Unavailable.response(grpc, reason)
    }

    async fn deliver_startup_request(
        &self,
        parts: &Parts,
        body: &ReplayBody,
        route: &Route<'_>,
    ) -> Result<Delivered, Failure> {
        match self.kind {
            AppKind::Pods => {}
            AppKind::PodsWithClient { wait } => self.wait_for_client(wait).await,
            AppKind::Clients { wait } => {
                self.wait_for_client(wait).await;
                // daprd runs no workflows until its startup requests complete, so they must not wait
                // any longer for a client that may never connect.
                if self.counts().ready == 0 {
                    return Err(HoldError::NoEndpoint.into());
                }
            }
            AppKind::Knative { startup_timeout } => {
                return knative::deliver_startup_request(&self.dispatcher, parts, startup_timeout)
                    .await;
            }
        }
        tokio::select! {
            delivered = self.dispatcher.deliver(parts, body, route) => delivered,
            delivered = unready::ask(&self.balancer, &self.dispatcher, parts) => Ok(delivered),
        }
    }

    /// Waits until a client is ready. `wait` counts from daprd's first request, because clients
    /// cannot reach this pod before daprd has loaded its Components.
    async fn wait_for_client(&self, wait: Duration) {
        let deadline = *self.first_startup_request.get_or_init(Instant::now) + wait;
        self.balancer.wait_for_client(deadline).await;
    }

    /// Decides whether this instance delivers an event. Only the leader delivers the events of an
    /// exclusive binding.
    async fn delivery(&self, parts: &Parts, body: &ReplayBody) -> Delivery {
        match &self.exclusive {
            Some(exclusive) if exclusive.is_exclusive(parts, body).await => {
                exclusive.delivery().await
            }
            _ => Delivery::Deliver,
        }
    }

    async fn forward_event(
        &self,
        parts: &Parts,
        body: &ReplayBody,
    ) -> Result<Response<Body>, Failure> {
        let delivered = if self.kind.expects_client() || self.balancer.has_clients() {
            self.dispatcher.deliver_repeatedly(parts, body).await?
        } else {
            self.dispatcher.deliver(parts, body, &Route::Event).await?
        };
        // daprd discards an event after status 404 (Dapr: `pkg/runtime/subscription/postman`). The
        // event must be delivered again if the endpoint may lack a route that another one has, or that
        // it has once it is ready.
        let may_lack_route = self.kind != AppKind::Pods
            || is_tunnel(delivered.permit.address)
            || self.counts().ready == 0;
        if may_lack_route && delivered.is_not_found() {
            return Err(Failure::NotFound);
        }
        Ok(delivered.into_response())
    }
}

impl App for Arc<Forwarder> {
    type Connection = GaugeGuard;

    fn accept(&self, _client: IpAddr) -> Option<GaugeGuard> {
        Some(GaugeGuard::new(
            self.balancer.metrics.connections(Side::App),
        ))
    }

    async fn call(
        &self,
        _connection: Arc<GaugeGuard>,
        request: Request<Incoming>,
    ) -> Response<Body> {
        let metrics = &self.balancer.metrics;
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
