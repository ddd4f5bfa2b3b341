//! Which instance delivers an event of which each instance gets a copy.
//!
//! ```text
//!            | it leads        | another leads                        | none leads
//! its copy   | is delivered    | waits for a later renewal of that    | waits
//!            |                 | leader's Lease, and is dropped       |
//! ```
//!
//! A copy is dropped only if the leader was alive after it arrived, and so has got its own.
//! Otherwise the next leader delivers the copy that it kept. Delivery is at least once: a leader
//! continues while the API server is unreachable.

use std::time::{Duration, Instant};

/// The longest time between the copies of an event at two instances, by clocks and latency.
pub const MAX_SKEW: Duration = Duration::from_millis(500);

/// What to do with a copy of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    /// Send it to the app.
    Deliver,
    /// The leader delivers its own copy.
    Drop,
    /// Not known yet.
    Wait,
}

/// Who leads, as one instance knows it.
#[derive(Debug, Default)]
pub struct Leadership {
    leads: bool,
    /// When another leader last renewed the Lease.
    other_alive: Option<Instant>,
    /// When this instance lost its leadership.
    lost: Option<Instant>,
}

// === impl Leadership ===

impl Leadership {
    /// Whether this instance leads, as far as it knows.
    pub fn leads(&self) -> bool {
        self.leads
    }

    /// Updates whether this instance leads, and when another leader last renewed the Lease.
    pub fn observe(&mut self, leads: bool, other_alive: Option<Instant>, now: Instant) {
        if self.leads && !leads {
            self.lost = Some(now);
        }
        self.leads = leads;
        self.other_alive = other_alive;
    }

    /// What to do with a copy that came at `arrived`.
    pub fn decide(&self, arrived: Instant) -> Decision {
        // The others may have dropped their copies before this one lost its leadership.
        let came_in_time = |lost: Instant| arrived < lost + MAX_SKEW;
        let was_there = |alive: Instant| arrived + MAX_SKEW <= alive;
        // Also if this instance leads by now: the previous leader has got its copy.
        if self.other_alive.is_some_and(was_there) {
            Decision::Drop
        } else if self.leads || self.lost.is_some_and(came_in_time) {
            Decision::Deliver
        } else {
            Decision::Wait
        }
    }
}
