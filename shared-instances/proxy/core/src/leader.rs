//! Decides which replica delivers an event when every replica receives a copy of the event.
//!
//! ```text
//! this replica leads     deliver the copy
//! another replica leads  wait until that leader renews the Lease again, then drop the copy
//! no replica leads       wait
//! ```
//!
//! A replica drops its copy only if the leader was alive after that copy arrived. In that case,
//! the leader has received a copy too. Otherwise the replica keeps its copy, and the next leader
//! delivers the event. An event may be delivered more than once, because a leader keeps delivering
//! while the API server is unreachable.

use std::time::{Duration, Instant};

/// Maximum difference between the times at which two replicas receive the same event. The
/// difference comes from clock skew and latency.
pub const MAX_SKEW: Duration = Duration::from_millis(500);

/// The action to take for a copy of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    /// Send the copy to the app.
    Deliver,
    /// Drop the copy, because the leader delivers its own copy.
    Drop,
    /// Keep the copy until the leader is known.
    Wait,
}

/// One replica's view of the leader election.
#[derive(Debug, Default)]
pub struct Leadership {
    leads: bool,
    /// When another leader last renewed the Lease.
    other_alive: Option<Instant>,
    /// When this replica lost its leadership.
    lost: Option<Instant>,
}

// === impl Leadership ===

impl Leadership {
    /// Returns true if this replica was the leader when it last observed the Lease.
    pub fn leads(&self) -> bool {
        self.leads
    }

    /// Records the observed state of the Lease. `leads` is true if this replica is the leader.
    /// `other_alive` is the time at which another leader last renewed the Lease.
    pub fn observe(&mut self, leads: bool, other_alive: Option<Instant>, now: Instant) {
        if self.leads && !leads {
            self.lost = Some(now);
        }
        self.leads = leads;
        self.other_alive = other_alive;
    }

    /// Decides what to do with this replica's copy of an event. `arrived` is the time at which the
    /// copy was received.
    pub fn decide(&self, arrived: Instant) -> Decision {
        // The other replicas may have dropped their copies before this replica lost its
        // leadership.
        let came_in_time = |lost: Instant| arrived < lost + MAX_SKEW;
        let alive_after_arrival = |alive: Instant| arrived + MAX_SKEW <= alive;
        // Drop the copy even if this replica leads now, because the previous leader received its
        // own.
        if self.other_alive.is_some_and(alive_after_arrival) {
            Decision::Drop
        } else if self.leads || self.lost.is_some_and(came_in_time) {
            Decision::Deliver
        } else {
            Decision::Wait
        }
    }
}
