//! Sends a call to an endpoint, and retries the call if the connection cannot be established.

use std::{
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use http::{Method, Request, Response, header::CONTENT_TYPE, request::Parts};
use hyper::body::Incoming;
use tokio::time::timeout;
use trilby_proxy_core::{
    actors::{CallStep, Turn},
    hold_queue::{HoldError, Reason},
    route::{ActorCall, AppCall, TOKEN},
    tunnels::is_tunnel,
};

use super::{
    Forwarder,
    call_permit::{ActorMove, CallPermit, HeldCall},
};
use crate::{
    body::{Body, ReplayBody},
    response::Rejection,
    upstream::{SendError, Upstream},
};

/// Timeout for deactivating a moving actor at its old endpoint.
const DEACTIVATION_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum size of an event that is sent again after a tunnel broke, in bytes.
const MAX_REPEATED_BYTES: usize = 1 << 20;
/// Maximum number of times that an event is sent again after a tunnel broke.
const MAX_REPETITIONS: usize = 3;

/// The reason why a call from daprd received no response from the app.
#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    /// The request was never sent.
    #[error(transparent)]
    Held(#[from] HoldError),
    /// The request was sent, so the app may have processed it.
    #[error("the connection to the app's endpoint was lost")]
    Broken(#[source] trilby_runtime::BoxError),
    /// The request was sent through a tunnel, so the client may have processed it.
    #[error("the tunnel to the app's client was lost")]
    TunnelBroken,
    /// The endpoint or Knative's ingress has no route for an event.
    #[error("the app's endpoint has no route for the event")]
    NotFound,
}

/// The next step for a call.
enum Step {
    Send(CallPermit),
    Move { from: SocketAddr, to: SocketAddr },
}

// === impl Failure ===

impl Failure {
    /// Returns the value of the `reason` metric label.
    pub(super) fn reason(&self) -> &'static str {
        match self {
            Self::Held(HoldError::Full) => "hold_full",
            Self::Held(HoldError::NoEndpoint) => "no_endpoint",
            Self::Held(HoldError::Refused | HoldError::ActorGone) => "unreachable",
            Self::Held(HoldError::ActorBusy) => "actor_busy",
            Self::Broken(_) | Self::TunnelBroken => "broken",
            Self::NotFound => "no_route",
        }
    }

    pub(super) fn response(&self, grpc: bool) -> Response<Body> {
        let rejection = match self {
            Self::Held(_) | Self::NotFound => Rejection::Unavailable,
            Self::TunnelBroken => Rejection::Broken,
            Self::Broken(error) => {
                let error = trilby_runtime::chain(&**error);
                tracing::debug!(error, "an endpoint closed the connection during a call");
                Rejection::Broken
            }
        };
        rejection.response(grpc, &self.to_string())
    }
}

// === impl Forwarder ===

impl Forwarder {
    /// Sends an event to the app, and sends it again if a tunnel breaks before the response.
    ///
    /// The failure is not left to the broker, because some Components discard a message whose
    /// delivery failed (components-contrib: `pubsub/redis`). Events may arrive more than once anyway.
    pub(super) async fn deliver_event(
        self: &Arc<Self>,
        parts: &Parts,
        body: &ReplayBody,
    ) -> Result<(Response<Incoming>, CallPermit), Failure> {
        let expects_client = self.kind.client_wait().is_some();
        let repeatable = if expects_client || !self.clients.borrow().is_empty() {
            let read = body.repeatable(MAX_REPEATED_BYTES).await;
            read.map_err(|error| Failure::Broken(error.into()))?
        } else {
            None
        };
        let Some(body) = repeatable else {
            return self.deliver(parts, body, &AppCall::Any).await;
        };
        for _ in 0..MAX_REPETITIONS {
            match self.deliver(parts, &body, &AppCall::Any).await {
                Err(Failure::TunnelBroken) => self.metrics.retries.inc(),
                delivered => return delivered,
            };
        }
        self.deliver(parts, &body, &AppCall::Any).await
    }

    /// Sends a call to the app. Retries only if the request was not sent. If no endpoint is
    /// available, waits for one until the call's timeout expires.
    pub(super) async fn deliver(
        self: &Arc<Self>,
        parts: &Parts,
        body: &ReplayBody,
        call: &AppCall<'_>,
    ) -> Result<(Response<Incoming>, CallPermit), Failure> {
        let mut held: Option<HeldCall> = None;
        loop {
            match (self.next(call), &mut held) {
                (Ok(Step::Send(permit)), _) => {
                    let upstream = self.connection(permit.connection);
                    match upstream.send(permit.address, parts, body.clone()).await {
                        Ok(response) => return Ok((response, permit)),
                        Err(SendError::NotSent) => self.refused(&permit)?,
                        Err(SendError::Broken(_)) if is_tunnel(permit.address) => {
                            return Err(Failure::TunnelBroken);
                        }
                        Err(SendError::Broken(error)) => return Err(Failure::Broken(error)),
                    }
                }
                (Ok(Step::Move { from, to }), _) => self.move_actor(parts, call, from, to).await,
                (Err(reason), Some(held)) => held.wait(reason).await?,
                // Enter the hold queue and retry immediately, so that no change in between is
                // missed.
                (Err(_), None) => held = Some(HeldCall::new(self, *call == AppCall::Once)?),
            }
        }
    }

    fn next(self: &Arc<Self>, call: &AppCall<'_>) -> Result<Step, Reason> {
        let mut state = self.state.lock();
        let now = Instant::now();
        let AppCall::Actor(call) = call else {
            let address = state.pool.choose(now).map_err(Reason::Unavailable)?;
            let connection = state.streams.begin(address);
            return Ok(Step::Send(CallPermit::new(self, address, connection, None)));
        };
        let actor_type = call.actor_type();
        let may_host = |address| state.tunnels.actor_types(address).contains(&actor_type);
        let owner = state
            .pool
            .owner(call.actor, may_host, now)
            .map_err(Reason::Unavailable)?;
        match state.actors.begin(call.actor, owner, call.turn) {
            CallStep::Send(address) => {
                if let Err(unavailable) = state.pool.is_open(address, now) {
                    state.actors.done(call.actor, call.turn);
                    return Err(Reason::Unavailable(unavailable));
                }
                state.pool.begin(address);
                let connection = state.streams.begin(address);
                let actor = Some((call.actor, call.turn));
                Ok(Step::Send(CallPermit::new(
                    self, address, connection, actor,
                )))
            }
            CallStep::Move { from } => Ok(Step::Move { from, to: owner }),
            CallStep::Wait => Err(Reason::ActorBusy),
        }
    }

    fn connection(&self, number: usize) -> Upstream {
        let mut connections = self.connections.lock();
        if connections.len() <= number {
            connections.resize_with(number + 1, || self.upstream.with_own_http2());
        }
        connections[number].clone()
    }

    /// Records a refused connection.
    ///
    /// # Errors
    /// Fails if the call continues an actor's turn at an endpoint that is no longer listed. That
    /// endpoint will not come back, and no other endpoint can continue the turn.
    fn refused(&self, permit: &CallPermit) -> Result<(), HoldError> {
        self.metrics.retries.inc();
        let mut state = self.state.lock();
        state.pool.refused(permit.address, Instant::now());
        let is_bound = permit.actor.is_some_and(|(_, turn)| turn != Turn::New);
        if is_bound && !state.pool.knows(permit.address) {
            return Err(HoldError::ActorGone);
        }
        Ok(())
    }

    /// Deactivates the actor at its old endpoint, then moves the actor. The actor moves even if the
    /// deactivation fails. Such a failure means that the old endpoint has terminated or is about to
    /// terminate.
    async fn move_actor(
        self: &Arc<Self>,
        parts: &Parts,
        call: &AppCall<'_>,
        from: SocketAddr,
        to: SocketAddr,
    ) {
        let AppCall::Actor(call) = call else {
            return;
        };
        let mut actor_move = ActorMove {
            forwarder: self.clone(),
            actor: call.actor,
            to: None,
        };
        let request = deactivation(parts, call);
        let deactivated = timeout(
            DEACTIVATION_TIMEOUT,
            self.upstream.send(from, &request, ReplayBody::empty()),
        )
        .await;
        if !deactivated
            .is_ok_and(|result| result.is_ok_and(|response| response.status().is_success()))
        {
            tracing::debug!(%from, "failed to deactivate actor at its previous endpoint");
        }
        self.metrics.actor_moves.inc();
        actor_move.to = Some(to);
    }
}

/// Builds the deactivation request that daprd would send, including the app's API token.
fn deactivation(parts: &Parts, call: &ActorCall<'_>) -> Parts {
    let (mut request, ()) = Request::new(()).into_parts();
    request.method = Method::DELETE;
    request.version = parts.version;
    // Parsing cannot fail, because this is a prefix of a path that was already parsed.
    request.uri = call.deactivation().parse().unwrap_or_default();
    for name in [TOKEN, CONTENT_TYPE.as_str()] {
        if let (Some(value), Ok(name)) = (parts.headers.get(name), name.parse::<http::HeaderName>())
        {
            request.headers.insert(name, value.clone());
        }
    }
    request
}
