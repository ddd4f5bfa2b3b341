//! Drop guards for calls in flight, actor moves and waiting calls. They keep the balancer's state
//! right even if daprd cancels a call.

use std::{sync::Arc, time::Instant};

use tokio::{sync::watch, time::sleep_until};
use trilby_model::shared::Problem;
use trilby_proxy_core::{
    endpoint::Destination,
    hold_queue::{CallKind, HoldError, HoldTimer, Reason},
    lifecycle::Input,
    route::{ActorCall, Route},
    routing::{Next, Reservation},
};

use super::Balancer;
use crate::metrics::{GaugeGuard, Side};

/// The next step for a call.
pub(crate) enum Step<'a> {
    Send(CallPermit),
    /// The endpoint must first respond to the startup request with this path.
    Ask(CallPermit, String),
    /// The call's actor must first be deactivated at its old endpoint.
    Move(&'a ActorCall<'a>, ActorMove),
}

/// Counts a call as in flight at an endpoint until this value is dropped.
pub(crate) struct CallPermit {
    balancer: Arc<Balancer>,
    reservation: Reservation,
    _running: GaugeGuard,
}

/// Marks an actor as moving to another endpoint until this value is dropped.
pub(crate) struct ActorMove {
    balancer: Arc<Balancer>,
    actor: u64,
    from: Destination,
    to: Destination,
    /// True after the deactivation at the old endpoint has been attempted.
    is_complete: bool,
}

/// Counts a call as waiting for an endpoint until this value is dropped.
pub(crate) struct HeldCall {
    balancer: Arc<Balancer>,
    timer: HoldTimer,
    /// True while the call is an event that waits because no pod listens.
    lacks_pod: bool,
    changes: watch::Receiver<()>,
    _pending: GaugeGuard,
}

// === impl Balancer ===

impl Balancer {
    /// Chooses the next step for a call.
    ///
    /// # Errors
    /// Returns the reason why the call must wait.
    pub(crate) fn begin<'a>(self: &Arc<Self>, route: &'a Route<'a>) -> Result<Step<'a>, Reason> {
        let next = self.routing.lock().begin(route, Instant::now())?;
        let permit = |reservation| CallPermit {
            balancer: self.clone(),
            reservation,
            _running: GaugeGuard::new(self.metrics.in_flight(Side::App)),
        };
        Ok(match next {
            Next::Send(reservation) => Step::Send(permit(reservation)),
            Next::Ask(reservation, path) => Step::Ask(permit(reservation), path),
            Next::Move { call, from, to } => {
                let actor_move = ActorMove {
                    balancer: self.clone(),
                    actor: call.actor,
                    from,
                    to,
                    is_complete: false,
                };
                Step::Move(call, actor_move)
            }
        })
    }

    /// Adds a call to those that wait for an endpoint.
    ///
    /// # Errors
    /// Fails for a [`CallKind::Request`] if too many calls are waiting.
    pub(crate) fn hold(self: &Arc<Self>, kind: CallKind) -> Result<HeldCall, HoldError> {
        self.routing.lock().hold(kind)?;
        self.metrics.held.inc();
        Ok(HeldCall {
            balancer: self.clone(),
            timer: HoldTimer::new(kind, Instant::now()),
            lacks_pod: false,
            changes: self.changes(),
            _pending: GaugeGuard::new(self.metrics.pending.clone()),
        })
    }

    /// Reports the fact to daprd's life cycle, which decides whether it has consequences.
    fn event_expired(&self) {
        // This fails only if nothing follows the life cycle.
        let _ = self.observations.send(Input::EventExpired);
    }
}

// === impl CallPermit ===

impl CallPermit {
    /// Returns the endpoint that gets the call.
    pub(crate) const fn destination(&self) -> Destination {
        self.reservation.destination()
    }

    /// Returns the index of the HTTP/2 connection that carries the call.
    pub(crate) const fn connection(&self) -> usize {
        self.reservation.connection()
    }

    /// Records that the endpoint has responded.
    pub(crate) fn responded(&self) {
        self.balancer.report.remove(Problem::AppPortClosed);
    }

    /// Records that the endpoint has refused the connection.
    ///
    /// # Errors
    /// Fails if no other endpoint can take the call.
    pub(crate) fn refused(self) -> Result<(), HoldError> {
        let now = Instant::now();
        let mut routing = self.balancer.routing.lock();
        let result = routing.refused(&self.reservation, now);
        if routing.pool().is_refusing(now) {
            self.balancer.report.add(Problem::AppPortClosed);
        }
        result
    }
}

impl Drop for CallPermit {
    fn drop(&mut self) {
        if self.balancer.routing.lock().end(&self.reservation) {
            self.balancer.notify();
        }
    }
}

// === impl ActorMove ===

impl ActorMove {
    /// Returns the old and the new endpoint of the actor.
    pub(crate) const fn endpoints(&self) -> (Destination, Destination) {
        (self.from, self.to)
    }

    /// Assigns the actor to its new endpoint. Without this call, the move must be repeated.
    pub(crate) fn complete(mut self) {
        self.is_complete = true;
    }
}

impl Drop for ActorMove {
    fn drop(&mut self) {
        let to = self.is_complete.then_some(self.to);
        self.balancer.routing.lock().moved(self.actor, to);
        self.balancer.notify();
    }
}

// === impl HeldCall ===

impl HeldCall {
    /// Waits until the endpoints or actors change, or until the next attempt is due.
    ///
    /// # Errors
    /// Fails if the call's timeout has expired.
    pub(crate) async fn wait(
        &mut self,
        route: &Route<'_>,
        reason: Reason,
    ) -> Result<(), HoldError> {
        let now = Instant::now();
        let wait = self
            .balancer
            .read(|routing| routing.wait(&mut self.timer, route, reason, now))?;
        if wait.lacks_pod && wait.is_overdue {
            self.balancer.event_expired();
        }
        self.lacks_pod = wait.lacks_pod;
        tokio::select! {
            // This cannot fail, because the balancer owns the sender.
            _ = self.changes.changed() => {}
            () = sleep_until(wait.until.into()) => {}
        }
        self.lacks_pod = false;
        Ok(())
    }
}

impl Drop for HeldCall {
    fn drop(&mut self) {
        self.balancer.routing.lock().release();
        // A call is dropped in the middle of a wait only if daprd has canceled it.
        if self.lacks_pod {
            self.balancer.event_expired();
        }
    }
}
