//! Reserves an endpoint for a call. Drop guards track calls in flight, actor moves and waiting
//! calls. The guards clean up even if the client disconnects.

use std::{net::SocketAddr, sync::Arc, time::Instant};

use tokio::{sync::watch, time::sleep_until};
use trilby_proxy_core::{
    actors::{CallStep, Turn},
    hold_queue::{CallKind, HoldError, HoldTimer, Reason},
    route::{ActorCall, Route},
};

use super::balancer::{Balancer, State};
use crate::metrics::{GaugeGuard, Side};

/// The next step for a call.
pub(super) enum Step<'a> {
    Send(CallPermit),
    /// The call's actor must first be deactivated at its old endpoint.
    Move(&'a ActorCall<'a>, ActorMove),
}

/// Counts a call as in flight at an endpoint until this value is dropped.
pub(super) struct CallPermit {
    balancer: Arc<Balancer>,
    pub(super) address: SocketAddr,
    /// Index of the HTTP/2 connection that carries the call.
    pub(super) connection: usize,
    pub(super) actor: Option<(u64, Turn)>,
    _running: GaugeGuard,
}

/// Marks an actor as moving to another endpoint until this value is dropped.
pub(super) struct ActorMove {
    balancer: Arc<Balancer>,
    actor: u64,
    pub(super) from: SocketAddr,
    pub(super) to: SocketAddr,
    /// True after the deactivation at the old endpoint has been attempted.
    is_complete: bool,
}

/// Keeps a call in the queue of waiting calls until this value is dropped.
pub(super) struct HeldCall {
    balancer: Arc<Balancer>,
    timer: HoldTimer,
    /// True while an event waits because no pod listens.
    is_stranded: bool,
    changes: watch::Receiver<()>,
    _pending: GaugeGuard,
}

// === impl Step ===

impl<'a> Step<'a> {
    /// Chooses the next step for a call.
    ///
    /// # Errors
    /// Returns the reason why the call must wait.
    pub(super) fn next(balancer: &Arc<Balancer>, route: &'a Route<'a>) -> Result<Self, Reason> {
        let mut state = balancer.lock();
        let now = Instant::now();
        let chosen = match route {
            Route::Any | Route::Once => state.pool.choose(now),
            Route::Event => state.pool.choose_for_event(now),
            Route::Pod(ip) => state.pool.choose_pod(*ip, now),
            Route::Actor(call) => return Self::for_actor(balancer, &mut state, call, now),
        };
        let address = chosen.map_err(Reason::Unavailable)?;
        let connection = state.streams.begin(address);
        let permit = CallPermit::new(balancer, address, connection, None);
        Ok(Self::Send(permit))
    }

    fn for_actor(
        balancer: &Arc<Balancer>,
        state: &mut State,
        call: &'a ActorCall<'a>,
        now: Instant,
    ) -> Result<Self, Reason> {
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
                Ok(Self::Send(CallPermit::new(
                    balancer, address, connection, actor,
                )))
            }
            CallStep::Move { from } => {
                let actor_move = ActorMove {
                    balancer: balancer.clone(),
                    actor: call.actor,
                    from,
                    to: owner,
                    is_complete: false,
                };
                Ok(Self::Move(call, actor_move))
            }
            CallStep::Wait => Err(Reason::ActorBusy),
        }
    }
}

// === impl CallPermit ===

impl CallPermit {
    fn new(
        balancer: &Arc<Balancer>,
        address: SocketAddr,
        connection: usize,
        actor: Option<(u64, Turn)>,
    ) -> Self {
        Self {
            balancer: balancer.clone(),
            address,
            connection,
            actor,
            _running: GaugeGuard::new(balancer.metrics.in_flight(Side::App)),
        }
    }
}

impl Drop for CallPermit {
    fn drop(&mut self) {
        let mut state = self.balancer.lock();
        state.pool.end(self.address);
        state.streams.end(self.address, self.connection);
        let idle = self
            .actor
            .is_some_and(|(actor, turn)| state.actors.done(actor, turn));
        // A call that is held after this point retries before it waits, so it needs no
        // notification.
        let wake = idle && state.hold_queue.held() > 0;
        drop(state);
        if wake {
            self.balancer.notify();
        }
    }
}

// === impl ActorMove ===

impl ActorMove {
    /// Assigns the actor to its new endpoint. Without this call, the move must be repeated.
    pub(super) fn complete(mut self) {
        self.is_complete = true;
    }
}

impl Drop for ActorMove {
    fn drop(&mut self) {
        let to = self.is_complete.then_some(self.to);
        self.balancer.lock().actors.moved(self.actor, to);
        self.balancer.notify();
    }
}

// === impl HeldCall ===

impl HeldCall {
    /// Adds a call to the queue of calls that wait for an endpoint.
    ///
    /// # Errors
    /// Fails if the queue is full.
    pub(super) fn new(balancer: &Arc<Balancer>, kind: CallKind) -> Result<Self, HoldError> {
        balancer.lock().hold_queue.enter(kind)?;
        balancer.metrics.held.inc();
        Ok(Self {
            balancer: balancer.clone(),
            timer: HoldTimer::new(kind, Instant::now()),
            is_stranded: false,
            changes: balancer.changes(),
            _pending: GaugeGuard::new(balancer.metrics.pending.clone()),
        })
    }

    /// Waits until the endpoints or actors change, or until the next attempt is due.
    ///
    /// # Errors
    /// Fails if the call's timeout has expired.
    pub(super) async fn wait(
        &mut self,
        route: &Route<'_>,
        reason: Reason,
    ) -> Result<(), HoldError> {
        let now = Instant::now();
        let until = {
            let state = self.balancer.lock();
            self.is_stranded = self.timer.kind() == CallKind::Event && state.lacks_pod_for(route);
            if self.is_stranded && state.hold_queue.is_overdue(&self.timer, now) {
                self.balancer.is_stranded.send_replace(true);
            }
            state.hold_queue.wait(&mut self.timer, reason, now)?
        };
        tokio::select! {
            // This cannot fail, because the balancer owns the sender.
            _ = self.changes.changed() => {}
            () = sleep_until(until.into()) => {}
        }
        self.is_stranded = false;
        Ok(())
    }
}

impl Drop for HeldCall {
    fn drop(&mut self) {
        self.balancer.lock().hold_queue.leave();
        // daprd has given up on the event, and would do the same with further events.
        if self.is_stranded {
            self.balancer.is_stranded.send_replace(true);
        }
    }
}
