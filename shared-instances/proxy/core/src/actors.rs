//! Tracks which endpoint hosts each actor, and decides when an actor may move to another endpoint.
//!
//! The owner of an actor is chosen by rendezvous hashing over the ready endpoints. When the owner
//! changes:
//!
//! 1. Calls in flight complete at the old endpoint. Reentrant calls of the same turn also go there.
//! 2. Other calls to the actor wait until those calls have completed.
//! 3. If the old endpoint is still listed, the actor is deactivated there. The old endpoint then
//!    keeps no stale state.
//! 4. The waiting calls go to the new owner.
//!
//! A deactivation request from daprd goes to the endpoint that hosts the actor, even if the owner
//! has changed.

use std::collections::HashMap;

use crate::endpoint::Destination;

/// Maximum number of tracked actors. At 40 bytes each, they use less than 4 MiB.
const MAX_ACTORS: usize = 65_536;

/// Tracks the location of each actor that has been called. The key is the
/// [hash](crate::rendezvous::hash) of the actor's type and ID.
#[derive(Debug)]
pub struct Actors {
    actors: HashMap<u64, Actor>,
    max: usize,
}

#[derive(Debug)]
struct Actor {
    at: Destination,
    calls: u32,
    moving: bool,
}

/// How a call relates to the current turn of the actor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Turn {
    /// The call starts a new turn.
    New,
    /// The call may belong to the actor's current turn. daprd has let this call bypass the actor's
    /// lock.
    Reentrant,
    /// The call deactivates the actor.
    Deactivation,
}

/// What a replica knows about an actor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Presence {
    /// The replica's daprd is waiting for a response from the actor, so it is the actor's host.
    InTurn,
    /// The replica's daprd has called the actor, and has not deactivated it. That daprd may have
    /// restarted since.
    Idle,
    /// The replica knows nothing about the actor.
    Absent,
}

/// The next step for an actor call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallStep {
    /// Send the call to this endpoint, and call [`Actors::done`] when it completes.
    Send(Destination),
    /// Retry after another call to this actor has completed.
    Wait,
    /// Deactivate the actor at its old endpoint, then call [`Actors::moved`] and retry.
    Move {
        /// The endpoint that currently hosts the actor.
        from: Destination,
    },
}

// === impl Actors ===

impl Default for Actors {
    fn default() -> Self {
        Self::with_capacity(MAX_ACTORS)
    }
}

impl Actors {
    /// Creates a tracker for about `max` actors. Above that number, the tracker forgets idle
    /// actors. If a forgotten actor moves later, it is not deactivated at its old endpoint.
    pub fn with_capacity(max: usize) -> Self {
        Self {
            actors: HashMap::new(),
            max,
        }
    }

    /// Decides the next step for a call to `actor`, whose current owner is `owner`.
    pub fn begin(&mut self, actor: u64, owner: Destination, turn: Turn) -> CallStep {
        if self.actors.len() >= self.max && !self.actors.contains_key(&actor) {
            self.actors.retain(|_, actor| actor.is_busy());
        }
        let actor = self.actors.entry(actor).or_insert(Actor {
            at: owner,
            calls: 0,
            moving: false,
        });
        actor.begin(owner, turn)
    }

    /// Records that a call has completed. Returns true if the actor is now idle. The calls that are
    /// waiting for the actor should then be retried.
    pub fn done(&mut self, actor: u64, turn: Turn) -> bool {
        let Some(known) = self.actors.get_mut(&actor) else {
            return false;
        };
        known.calls = known.calls.saturating_sub(1);
        let idle = known.calls == 0;
        if idle && turn == Turn::Deactivation {
            self.actors.remove(&actor);
        }
        idle
    }

    /// Records that the actor has moved to the endpoint `to`. The move counts even if the
    /// deactivation at the old endpoint failed. If `to` is `None`, the move was canceled and must
    /// be repeated.
    pub fn moved(&mut self, actor: u64, to: Option<Destination>) {
        if let Some(known) = self.actors.get_mut(&actor) {
            known.moving = false;
            known.at = to.unwrap_or(known.at);
        }
    }

    /// Returns what this replica knows about `actor`.
    pub fn presence(&self, actor: u64) -> Presence {
        match self.actors.get(&actor) {
            Some(known) if known.is_busy() => Presence::InTurn,
            Some(_) => Presence::Idle,
            None => Presence::Absent,
        }
    }

    /// Forgets the idle actors whose endpoint is no longer listed.
    pub fn retain(&mut self, listed: impl Fn(Destination) -> bool) {
        self.actors
            .retain(|_, actor| actor.is_busy() || listed(actor.at));
    }
}

// === impl Actor ===

impl Actor {
    fn begin(&mut self, owner: Destination, turn: Turn) -> CallStep {
        let stays = self.at == owner
            || turn == Turn::Deactivation
            || (turn == Turn::Reentrant && self.calls > 0);
        if self.moving {
            CallStep::Wait
        } else if stays {
            self.calls += 1;
            CallStep::Send(self.at)
        } else if self.calls > 0 {
            CallStep::Wait
        } else {
            self.moving = true;
            CallStep::Move { from: self.at }
        }
    }

    fn is_busy(&self) -> bool {
        self.calls > 0 || self.moving
    }
}
