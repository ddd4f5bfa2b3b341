//! Sends a call to an endpoint, and retries the call if the connection cannot be established.

use std::{borrow::Cow, net::IpAddr, sync::Arc, time::Duration};

use http::{Method, Response, StatusCode, request::Parts};
use hyper::body::Incoming;
use parking_lot::Mutex;
use tokio::time::timeout;
use trilby_proxy_core::{
    actors::{Presence, Turn},
    endpoint::Destination,
    hold_queue::HoldError,
    lanes,
    route::{ActorCall, Route},
};
use trilby_runtime::{BoxError, chain};

use super::{
    balancer::{ActorMove, Balancer, CallPermit, HeldCall, Step},
    failure::Failure,
    handlers,
};
use crate::{
    body::{Body, GuardedBody, ReplayBody},
    concurrency::{ConcurrencyLimit, LaneLimits, Slot},
    headers,
    metrics::Metrics,
    response::GRPC_STATUS,
    upstream::{SendError, Upstream},
};

/// Timeout for deactivating a moving actor at its old endpoint.
const DEACTIVATION_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum size of an event that is sent again, in bytes.
pub(super) const MAX_REPEATED_BYTES: usize = 1 << 20;
/// Maximum number of times that an event is sent again after a tunnel broke.
const MAX_REPETITIONS: usize = 3;

const GRPC_UNIMPLEMENTED: &str = "12";
const GRPC_UNAVAILABLE: &str = "14";

/// Sends calls to the endpoints that the balancer chooses.
#[derive(Debug)]
pub(super) struct Dispatcher {
    balancer: Arc<Balancer>,
    upstream: Upstream,
    /// Clients for forwarded calls. Each client has its own HTTP/2 connection to every endpoint.
    connections: Mutex<Vec<Upstream>>,
    /// The limit on the calls to endpoints without a relay.
    limit: ConcurrencyLimit,
    /// The limits on the events for each endpoint without a relay.
    lanes: LaneLimits<Destination>,
    metrics: Metrics,
}

/// An endpoint's response to a call that still counts as in flight.
pub(super) struct Delivered {
    pub(super) response: Response<Incoming>,
    pub(super) permit: CallPermit,
    slots: [Slot; 2],
}

// === impl Dispatcher ===

impl Dispatcher {
    pub(super) fn new(
        balancer: Arc<Balancer>,
        upstream: Upstream,
        limit: ConcurrencyLimit,
        metrics: Metrics,
    ) -> Self {
        Self {
            balancer,
            upstream,
            connections: Mutex::default(),
            limit,
            lanes: LaneLimits::new(),
            metrics,
        }
    }

    /// Returns the clients for requests that the proxy itself makes to a given endpoint.
    pub(super) fn upstream(&self) -> &Upstream {
        &self.upstream
    }

    /// Sends an event to the app, and sends it again if a tunnel breaks before the response.
    ///
    /// The failure is not left to the broker, because some Components discard a message whose
    /// delivery failed (components-contrib: `pubsub/redis`). Events may arrive more than once anyway.
    pub(super) async fn deliver_repeatedly(
        &self,
        parts: &Parts,
        body: &ReplayBody,
        route: &Route<'_>,
    ) -> Result<Delivered, Failure> {
        let read = body.repeatable(MAX_REPEATED_BYTES).await;
        let Some(body) = read.map_err(|error| Failure::Broken(error.into()))? else {
            return self.deliver(parts, body, route).await;
        };
        for _ in 0..MAX_REPETITIONS {
            match self.deliver(parts, &body, route).await {
                Err(Failure::TunnelBroken) => self.metrics.retries.inc(),
                delivered => return delivered,
            };
        }
        self.deliver(parts, &body, route).await
    }

    /// Sends a call to the app. Retries only if the request was not sent. If no endpoint is
    /// available, waits for one until the call's timeout expires.
    pub(super) async fn deliver(
        &self,
        parts: &Parts,
        body: &ReplayBody,
        route: &Route<'_>,
    ) -> Result<Delivered, Failure> {
        let mut held: Option<HeldCall> = None;
        loop {
            match (self.balancer.begin(route), &mut held) {
                (Ok(Step::Send(permit)), _) => {
                    let (parts, slots) = self.limit(permit.destination(), parts, route).await;
                    let upstream = self.connection(permit.connection());
                    match upstream
                        .send(permit.destination(), parts.into_owned(), body.clone())
                        .await
                    {
                        Ok(response) => {
                            permit.responded();
                            return Ok(Delivered {
                                response,
                                permit,
                                slots,
                            });
                        }
                        Err(SendError::NotSent) => {
                            self.metrics.retries.inc();
                            permit.refused()?;
                        }
                        Err(SendError::Broken(error)) => {
                            return Err(broken(permit.destination(), error));
                        }
                    }
                }
                (Ok(Step::Ask(permit, path)), _) => {
                    let asking = handlers::ask(&self.balancer, &self.upstream, permit, path, parts);
                    // The box keeps this rare path from enlarging the future of every call.
                    Box::pin(asking).await?;
                }
                (Ok(Step::Move(call, actor_move)), _) => {
                    self.move_actor(parts, call, actor_move).await;
                }
                (Err(_), _) if self.deactivates_absent_actor(route) => {
                    return Err(HoldError::ActorGone.into());
                }
                (Err(reason), Some(held)) => held.wait(route, reason).await?,
                // Enter the hold queue and retry immediately, so that no change in between is
                // missed.
                (Err(reason), None) => {
                    tracing::debug!(%reason, "a call waits for an endpoint");
                    held = Some(self.balancer.hold(route.call_kind())?);
                }
            }
        }
    }

    /// Waits until an endpoint without a relay may receive the call. A relay enforces the limits for
    /// all replicas together, so it gets the lane in a header instead.
    async fn limit<'a>(
        &self,
        endpoint: Destination,
        parts: &'a Parts,
        route: &Route<'_>,
    ) -> (Cow<'a, Parts>, [Slot; 2]) {
        let lane = match route {
            Route::Event { lane, .. } => *lane,
            _ => None,
        };
        let mut parts = Cow::Borrowed(parts);
        if !matches!(endpoint, Destination::Relay(_)) {
            let lane_slot = self.lanes.acquire(endpoint, lane).await;
            let slot = self.limit.acquire(&parts).await;
            return (parts, [lane_slot, slot]);
        }
        if let Some(value) = lane.and_then(|lane| lane.to_string().try_into().ok()) {
            parts.to_mut().headers.insert(lanes::HEADER, value);
        }
        (parts, [None, None])
    }

    /// Sends a request to the pod with this address, without waiting or retrying.
    pub(super) async fn try_pod(
        &self,
        ip: IpAddr,
        parts: &Parts,
        body: ReplayBody,
    ) -> Option<Delivered> {
        let Ok(Step::Send(permit)) = self.balancer.begin(&Route::Pod(ip)) else {
            return None;
        };
        let upstream = self.connection(permit.connection());
        let response = upstream
            .send(permit.destination(), parts.clone(), body)
            .await
            .ok()?;
        Some(Delivered {
            response,
            permit,
            slots: [None, None],
        })
    }

    /// daprd waits for its deactivations before it exits, so they must not wait for a new pod.
    fn deactivates_absent_actor(&self, route: &Route<'_>) -> bool {
        let Route::Actor(call) = route else {
            return false;
        };
        call.turn == Turn::Deactivation
            && self.balancer.read(|routing| routing.presence(call.actor)) == Presence::Absent
    }

    fn connection(&self, number: usize) -> Upstream {
        let mut connections = self.connections.lock();
        if connections.len() <= number {
            connections.resize_with(number + 1, || self.upstream.for_daprds_calls());
        }
        connections[number].clone()
    }

    /// Deactivates the actor at its old endpoint, then moves the actor. The actor moves even if the
    /// deactivation fails. Such a failure means that the old endpoint has terminated or is about to
    /// terminate.
    async fn move_actor(&self, parts: &Parts, call: &ActorCall<'_>, actor_move: ActorMove) {
        let (from, to) = actor_move.endpoints();
        let request = handlers::own_request_like(parts, Method::DELETE, &call.deactivation());
        if let Err(error) = self.deactivate(from, &request).await {
            tracing::debug!(%from, error = chain(&*error), "failed to deactivate actor at its previous endpoint");
        }
        tracing::debug!(actor_type = &*call.actor_type(), %from, %to, "moved an actor to another endpoint");
        self.metrics.actor_moves.inc();
        actor_move.complete();
    }

    async fn deactivate(&self, endpoint: Destination, request: &Parts) -> Result<(), BoxError> {
        let sending = self
            .upstream
            .send(endpoint, request.clone(), ReplayBody::empty());
        let status = timeout(DEACTIVATION_TIMEOUT, sending).await??.status();
        if !status.is_success() {
            return Err(format!("the app returned status {status}").into());
        }
        Ok(())
    }
}

// === impl Delivered ===

impl Delivered {
    /// Returns the response for daprd. The call counts as in flight until the body has ended.
    pub(super) fn into_response(self) -> Response<Body> {
        self.response
            .map(|body| GuardedBody::boxed(body, (self.permit, self.slots)))
    }

    /// Returns true if the responding server has no route for the request.
    pub(super) fn is_not_found(&self) -> bool {
        self.response.status() == StatusCode::NOT_FOUND || self.has_grpc_status(GRPC_UNIMPLEMENTED)
    }

    /// Returns true if the response comes from a proxy that could not reach the app.
    pub(super) fn is_gateway_error(&self) -> bool {
        matches!(self.response.status().as_u16(), 502..=504)
            || self.has_grpc_status(GRPC_UNAVAILABLE)
    }

    fn has_grpc_status(&self, code: &str) -> bool {
        let headers = self.response.headers();
        headers::is_grpc(headers)
            && headers
                .get(GRPC_STATUS)
                .is_some_and(|status| status == code)
    }
}

/// Returns the failure of a call whose connection to `endpoint` was lost.
fn broken(endpoint: Destination, error: BoxError) -> Failure {
    tracing::debug!(%endpoint, error = chain(&*error), "lost the connection to an endpoint");
    if endpoint.is_tunnel() {
        Failure::TunnelBroken
    } else {
        Failure::Broken(error)
    }
}
