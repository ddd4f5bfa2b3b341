//! Which endpoint hosts an actor, and when the actor may move to another.
//!
//! The owner of an actor is chosen by rendezvous hashing over the ready endpoints. When the owner
//! changes:
//!
//! 1. calls that run at the old endpoint end there; so do calls of the same turn, which reentrant
//!    actors make;
//! 2. other calls of the actor wait until then;
//! 3. the old endpoint, while it is still listed, deactivates the actor, so that no stale state
//!    is found there later;
//! 4. then the calls go to the new owner.
//!
//! daprd's own deactivation goes to where the actor is, not to who would own it now.

use std::{collections::HashMap, net::SocketAddr};

/// Actors that are tracked; at 40 bytes each that is less than 4 MiB.
const MAX_ACTORS: usize = 65_536;

/// The actors that were called, each by the [hash](crate::rendezvous::hash) of type and id.
#[derive(Debug)]
pub struct Actors {
    actors: HashMap<u64, Actor>,
    max: usize,
}

#[derive(Debug)]
struct Actor {
    at: SocketAddr,
    calls: u32,
    moving: bool,
}

/// How a call relates to the current turn of the actor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Turn {
    /// It begins a turn of its own.
    New,
    /// It may be part of the turn that runs: daprd let it pass its lock on the actor.
    Reentrant,
    /// It ends the actor.
    Deactivation,
}

/// What to do with a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallStep {
    /// Send it there; [`Actors::done`] when it ended.
    Send(SocketAddr),
    /// Retry when a call of this actor has ended.
    Wait,
    /// Deactivate the actor there, then call [`Actors::moved`] and retry.
    Move {
        /// The endpoint that has the actor.
        from: SocketAddr,
    },
}

// === impl Actors ===

impl Default for Actors {
    fn default() -> Self {
        Self::with_capacity(MAX_ACTORS)
    }
}

impl Actors {
    /// Tracks about `max` actors; beyond that idle ones are removed, and move without step 3.
    pub fn with_capacity(max: usize) -> Self {
        Self {
            actors: HashMap::new(),
            max,
        }
    }

    /// Decides on a call of `actor`, which belongs to `owner` now.
    pub fn begin(&mut self, actor: u64, owner: SocketAddr, turn: Turn) -> CallStep {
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

    /// Records the end of a call. True if the actor is idle now, so that held calls should be
    /// retried.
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

    /// Records that the actor has moved, whether or not its former endpoint deactivated it; with
    /// `None` the move was cancelled and is still due.
    pub fn moved(&mut self, actor: u64, to: Option<SocketAddr>) {
        if let Some(known) = self.actors.get_mut(&actor) {
            known.moving = false;
            known.at = to.unwrap_or(known.at);
        }
    }

    /// Removes idle actors of endpoints that are no longer listed.
    pub fn retain(&mut self, listed: impl Fn(SocketAddr) -> bool) {
        self.actors
            .retain(|_, actor| actor.is_busy() || listed(actor.at));
    }
}

// === impl Actor ===

impl Actor {
    fn begin(&mut self, owner: SocketAddr, turn: Turn) -> CallStep {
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
