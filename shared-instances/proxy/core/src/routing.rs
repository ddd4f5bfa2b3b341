//! Reserves an endpoint for each call from daprd to the app.
//!
//! The pool, the tunnels, the actors, the streams and the hold queue must change together.
//! [`Routing`] owns all of them, and lends them out only for reading.

use std::{
    collections::{HashMap, hash_map::Entry},
    time::{Duration, Instant},
};

use crate::{
    actors::{Actors, CallStep, Presence, Turn},
    endpoint::{Destination, Endpoint},
    handlers::{Handler, Handlers},
    hold_queue::{Bounds, CallKind, HoldError, HoldQueue, HoldTimer, Reason},
    lanes::Lane,
    pool::{Pool, Unavailable},
    route::{ActorCall, Route},
    sources::Source,
    streams::Streams,
    tunnels::Tunnels,
};

/// Time for which daprd keeps the configuration of a client that replaced the app's pods and left.
const RETURN_TIMEOUT: Duration = Duration::from_secs(30);

/// The app's endpoints, the calls in flight at each of them, and the calls that wait for one.
#[derive(Debug)]
pub struct Routing {
    /// The endpoints other than tunnels.
    pods: Vec<Endpoint>,
    tunnels: Tunnels,
    /// The last time at which a client was known to replace the pods.
    last_replaced: Option<Instant>,
    pool: Pool,
    handlers: Handlers,
    streams: Streams,
    /// The number of events in flight in each lane of each endpoint.
    lanes: HashMap<(Destination, Lane), u32>,
    actors: Actors,
    hold_queue: HoldQueue,
}

/// The next step for a call.
#[derive(Debug)]
pub enum Next<'a> {
    /// Send the call, and then call [`Routing::end`].
    Send(Reservation),
    /// Send the startup request with this path instead of the event, record the response in the
    /// [`Handlers`], call [`Routing::end`], and begin again.
    Ask(Reservation, String),
    /// Deactivate the call's actor at its old endpoint, call [`Routing::moved`], and begin again.
    Move {
        /// The call that has caused the move.
        call: &'a ActorCall<'a>,
        /// The endpoint that hosts the actor.
        from: Destination,
        /// The actor's new owner.
        to: Destination,
    },
}

/// The place of a call that is in flight.
#[derive(Debug)]
pub struct Reservation {
    destination: Destination,
    connection: usize,
    actor: Option<(u64, Turn)>,
    lane: Option<Lane>,
}

/// The state of a call that must keep waiting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Wait {
    /// The time of the next attempt, unless the endpoints or actors change earlier.
    pub until: Instant,
    /// True if the call is an event that waits because no pod listens to it.
    pub lacks_pod: bool,
    /// True if the call is an event that has waited as long as a request may.
    pub is_overdue: bool,
}

// === impl Routing ===

impl Routing {
    /// Creates the state for an app without endpoints.
    pub fn new(pool: Pool, hold: Bounds) -> Self {
        Self {
            pods: Vec::new(),
            tunnels: Tunnels::default(),
            last_replaced: None,
            pool,
            handlers: Handlers::default(),
            streams: Streams::default(),
            lanes: HashMap::new(),
            actors: Actors::default(),
            hold_queue: HoldQueue::new(hold),
        }
    }

    /// Returns the pods and the tunnels as endpoints.
    pub const fn pool(&self) -> &Pool {
        &self.pool
    }

    /// Returns the open tunnels.
    pub const fn tunnels(&self) -> &Tunnels {
        &self.tunnels
    }

    /// Returns the number of calls that wait for an endpoint.
    pub fn held(&self) -> usize {
        self.hold_queue.held()
    }

    /// Returns what this replica knows about the actor with this key.
    pub fn presence(&self, actor: u64) -> Presence {
        self.actors.presence(actor)
    }

    /// Returns true shortly after a client has stopped replacing the app's pods. Its process is
    /// probably restarting, and a return to the pods' configuration would cost two restarts of
    /// daprd.
    pub fn expects_replacing_client(&self, now: Instant) -> bool {
        let is_recent = |time| now < time + RETURN_TIMEOUT;
        self.last_replaced.is_some_and(is_recent) && !self.tunnels.replaces_pods()
    }

    /// Replaces the endpoints other than tunnels.
    pub fn set_pods(&mut self, pods: Vec<Endpoint>) {
        self.pods = pods;
        self.update_pool();
    }

    /// Changes the tunnels, and updates the endpoints accordingly.
    pub fn change_tunnels<T>(&mut self, now: Instant, change: impl FnOnce(&mut Tunnels) -> T) -> T {
        if self.tunnels.replaces_pods() {
            self.last_replaced = Some(now);
        }
        let result = change(&mut self.tunnels);
        self.update_pool();
        result
    }

    fn update_pool(&mut self) {
        self.pool.update(self.tunnels.endpoints(&self.pods));
        self.actors.retain(|endpoint| self.pool.knows(endpoint));
        self.handlers.retain(|endpoint| self.pool.knows(endpoint));
    }

    /// Returns what is known about the handlers of the endpoints.
    pub const fn handlers(&self) -> &Handlers {
        &self.handlers
    }

    /// Like [`Self::handlers`], to record responses.
    pub const fn handlers_mut(&mut self) -> &mut Handlers {
        &mut self.handlers
    }

    /// Records the result of a health check. Returns true if the endpoint's health has changed.
    pub fn set_health(&mut self, endpoint: Destination, is_healthy: bool) -> bool {
        self.pool.set_health(endpoint, is_healthy)
    }

    /// Chooses the next step for a call.
    ///
    /// # Errors
    /// Returns the reason why the call must wait.
    pub fn begin<'a>(&mut self, route: &'a Route<'a>, now: Instant) -> Result<Next<'a>, Reason> {
        let chosen = match route {
            Route::Any | Route::Once => self.pool.choose(now),
            Route::Event { source, lane } => return self.begin_event(*source, *lane, now),
            Route::Pod(ip) => self.pool.choose_pod(*ip, now),
            Route::Actor(call) => return self.begin_actor_call(call, now),
        };
        Ok(Next::Send(
            self.reserve(chosen.map_err(Reason::Unavailable)?, None),
        ))
    }

    fn begin_event<'a>(
        &mut self,
        source: Option<Source>,
        lane: Option<Lane>,
        now: Instant,
    ) -> Result<Next<'a>, Reason> {
        let handler = |endpoint| self.handlers.find(source, endpoint, now);
        let accepts = |endpoint| handler(endpoint) != Handler::Missing;
        let chosen = match lane {
            // Distance and other calls are ignored, because an event would wait at a pod whose lane
            // is full.
            Some(lane) => {
                let events = |endpoint| self.lanes.get(&(endpoint, lane)).copied().unwrap_or(0);
                self.pool.choose_least(accepts, events, now)
            }
            None => self.pool.choose_for_event(accepts, now),
        };
        let destination = chosen.map_err(Reason::Unavailable)?;
        if let Handler::Unknown(path) = handler(destination) {
            let path = path.to_owned();
            self.handlers.begin_request(destination, path.clone(), now);
            return Ok(Next::Ask(self.reserve(destination, None), path));
        }
        if let Some(lane) = lane {
            *self.lanes.entry((destination, lane)).or_default() += 1;
        }
        Ok(Next::Send(Reservation {
            lane,
            ..self.reserve(destination, None)
        }))
    }

    fn begin_actor_call<'a>(
        &mut self,
        call: &'a ActorCall<'a>,
        now: Instant,
    ) -> Result<Next<'a>, Reason> {
        let actor_type = call.actor_type();
        let may_host = |endpoint| self.tunnels.actor_types(endpoint).contains(&actor_type);
        let owner = self.pool.owner(call.actor, may_host, now);
        let owner = owner.map_err(Reason::Unavailable)?;
        match self.actors.begin(call.actor, owner, call.turn) {
            CallStep::Send(host) => {
                if let Err(unavailable) = self.pool.is_open(host, now) {
                    self.actors.done(call.actor, call.turn);
                    return Err(Reason::Unavailable(unavailable));
                }
                self.pool.begin(host);
                Ok(Next::Send(
                    self.reserve(host, Some((call.actor, call.turn))),
                ))
            }
            CallStep::Move { from } => Ok(Next::Move {
                call,
                from,
                to: owner,
            }),
            CallStep::Wait => Err(Reason::ActorBusy),
        }
    }

    fn reserve(&mut self, destination: Destination, actor: Option<(u64, Turn)>) -> Reservation {
        Reservation {
            destination,
            connection: self.streams.begin(destination),
            actor,
            lane: None,
        }
    }

    /// Records that the endpoint of a call has refused the connection.
    ///
    /// # Errors
    /// Fails if the call continues an actor's turn at an endpoint that is no longer listed. That
    /// endpoint will not come back, and no other endpoint can continue the turn.
    pub fn refused(&mut self, call: &Reservation, now: Instant) -> Result<(), HoldError> {
        self.pool.refused(call.destination, now);
        // The next process at this address may have other handlers.
        self.handlers
            .retain(|endpoint| endpoint != call.destination);
        let is_bound = call.actor.is_some_and(|(_, turn)| turn != Turn::New);
        if is_bound && !self.pool.knows(call.destination) {
            return Err(HoldError::ActorGone);
        }
        Ok(())
    }

    /// Records that a call has completed. Returns true if the waiting calls must try again. A call
    /// that is held later tries again before it waits.
    pub fn end(&mut self, call: &Reservation) -> bool {
        self.pool.end(call.destination);
        if let Some(lane) = call.lane
            && let Entry::Occupied(mut events) = self.lanes.entry((call.destination, lane))
        {
            *events.get_mut() -= 1;
            if *events.get() == 0 {
                events.remove();
            }
        }
        self.streams.end(call.destination, call.connection);
        let is_actor_idle = call
            .actor
            .is_some_and(|(actor, turn)| self.actors.done(actor, turn));
        is_actor_idle && self.held() > 0
    }

    /// Records the end of an actor's move. If `to` is `None`, the move was canceled.
    pub fn moved(&mut self, actor: u64, to: Option<Destination>) {
        self.actors.moved(actor, to);
    }

    /// Counts a call as waiting until [`Self::release`] is called.
    ///
    /// # Errors
    /// Fails for a [`CallKind::Request`] if too many calls are waiting.
    pub fn hold(&mut self, kind: CallKind) -> Result<(), HoldError> {
        self.hold_queue.enter(kind)
    }

    /// Records that a call has stopped waiting.
    pub fn release(&mut self) {
        self.hold_queue.leave();
    }

    /// Decides how long a held call waits for its next attempt.
    ///
    /// # Errors
    /// Fails if the call's timeout has expired.
    pub fn wait(
        &self,
        timer: &mut HoldTimer,
        route: &Route<'_>,
        reason: Reason,
        now: Instant,
    ) -> Result<Wait, HoldError> {
        let is_overdue = self.hold_queue.is_overdue(timer, now);
        // A reminder can also wait for one pod of many, and daprd takes no work by itself while the
        // app is unhealthy. An event without a handler first waits for a rolling replacement of the
        // replicas, which does not begin while the pods disagree.
        let lacks_pod = timer.kind() == CallKind::Event
            && (is_overdue || reason != Reason::Unavailable(Unavailable::NoHandler))
            && (matches!(route, Route::Event { .. }) || self.pool.is_empty())
            && self.pool.app_is_healthy();
        Ok(Wait {
            until: self.hold_queue.wait(timer, reason, now)?,
            lacks_pod,
            is_overdue,
        })
    }
}

// === impl Reservation ===

impl Reservation {
    /// Returns the endpoint that gets the call.
    pub const fn destination(&self) -> Destination {
        self.destination
    }

    /// Returns the index of the HTTP/2 connection that carries the call.
    pub const fn connection(&self) -> usize {
        self.connection
    }
}
