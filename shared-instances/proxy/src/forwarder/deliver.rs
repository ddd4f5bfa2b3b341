//! Sends a call to an endpoint, and retries it.

use std::{
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use http::{Method, Request, Response, header::CONTENT_TYPE, request::Parts};
use hyper::body::Incoming;
use hyper_util::client::legacy;
use tokio::time::timeout;
use trilby_proxy_core::{
    actors::{CallStep, Turn},
    hold_queue::{HoldError, Reason},
    route::{ActorCall, AppCall, TOKEN},
};

use super::{
    Forwarder,
    call_permit::{ActorMove, CallPermit, HeldCall},
};
use crate::{
    body::{Body, ReplayBody},
    response::Refusal,
    upstream::Upstream,
};

/// The timeout for the deactivation of an actor that moves.
const DEACTIVATION_TIMEOUT: Duration = Duration::from_secs(5);

/// Why daprd gets no response of the app.
#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    /// Nothing was sent.
    #[error(transparent)]
    Held(#[from] HoldError),
    /// The request was sent, so the app may have processed it.
    #[error("the app's endpoint broke off")]
    Broken(#[source] legacy::Error),
}

/// The next step for a call.
enum Step {
    Send(CallPermit),
    Move { from: SocketAddr, to: SocketAddr },
}

// === impl Failure ===

impl Failure {
    /// The reason as metrics name it.
    pub(super) fn reason(&self) -> &'static str {
        match self {
            Self::Held(HoldError::Full) => "hold_full",
            Self::Held(HoldError::NoEndpoint) => "no_endpoint",
            Self::Held(HoldError::Refused | HoldError::ActorGone) => "unreachable",
            Self::Held(HoldError::ActorBusy) => "actor_busy",
            Self::Broken(_) => "broken",
        }
    }

    pub(super) fn response(&self, grpc: bool) -> Response<Body> {
        let refusal = match self {
            Self::Held(_) => Refusal::Unavailable,
            Self::Broken(error) => {
                let error = trilby_runtime::chain(error);
                tracing::debug!(error, "an endpoint closed the connection during a call");
                Refusal::Broken
            }
        };
        refusal.response(grpc, &self.to_string())
    }
}

// === impl Forwarder ===

impl Forwarder {
    /// Sends the call. Retries as long as nothing was sent, and holds it in between until its
    /// timeout.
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
                        Err(error) if error.is_connect() => self.refused(&permit)?,
                        Err(error) => return Err(Failure::Broken(error)),
                    }
                }
                (Ok(Step::Move { from, to }), _) => self.move_actor(parts, call, from, to).await,
                (Err(reason), Some(held)) => held.wait(reason).await?,
                // It is held first and retried at once, so that no change in between is missed.
                (Err(_), None) => held = Some(HeldCall::new(self, *call == AppCall::Once)?),
            }
        }
    }

    fn next(self: &Arc<Self>, call: &AppCall<'_>) -> Result<Step, Reason> {
        let (mut state, now) = (self.state.lock(), Instant::now());
        let AppCall::Actor(call) = call else {
            let address = state.pool.choose(now).map_err(Reason::Unavailable)?;
            let connection = state.streams.begin(address);
            return Ok(Step::Send(CallPermit::new(self, address, connection, None)));
        };
        let owner = state
            .pool
            .owner(call.actor, now)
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
    /// If no other endpoint can take the call: a turn continues where the actor is, and an endpoint
    /// that is no longer listed does not return.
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

    /// Deactivates the actor at its former endpoint, and moves it. It moves also if the deactivation
    /// fails, since that endpoint has ended or is about to.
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
            tracing::debug!(%from, "the former endpoint of an actor did not deactivate it");
        }
        self.metrics.actor_moves.inc();
        actor_move.to = Some(to);
    }
}

/// The request that daprd would send, with its API token for the app.
fn deactivation(parts: &Parts, call: &ActorCall<'_>) -> Parts {
    let (mut request, ()) = Request::new(()).into_parts();
    request.method = Method::DELETE;
    request.version = parts.version;
    // It is part of a path that was parsed before.
    request.uri = call.deactivation().parse().unwrap_or_default();
    for name in [TOKEN, CONTENT_TYPE.as_str()] {
        if let (Some(value), Ok(name)) = (parts.headers.get(name), name.parse::<http::HeaderName>())
        {
            request.headers.insert(name, value.clone());
        }
    }
    request
}
