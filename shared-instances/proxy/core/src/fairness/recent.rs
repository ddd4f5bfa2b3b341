//! A sum that forgets its past.

use std::time::{Duration, Instant};

/// How long a client is remembered after its last call.
pub(super) const ACTIVE_TIME: Duration = Duration::from_mins(1);

/// A sum that decays exponentially. At a steady rate, it equals the amount per second.
#[derive(Clone, Copy, Debug)]
pub(super) struct Recent {
    sum: f64,
    updated: Instant,
}

impl Recent {
    pub(super) const fn new(now: Instant) -> Self {
        Self {
            sum: 0.0,
            updated: now,
        }
    }

    pub(super) fn get(self, now: Instant) -> f64 {
        self.sum * (-now.duration_since(self.updated).as_secs_f64()).exp()
    }

    pub(super) fn add(&mut self, amount: f64, now: Instant) {
        self.sum = self.get(now) + amount;
        self.updated = now;
    }

    pub(super) fn is_active(self, now: Instant) -> bool {
        now.duration_since(self.updated) < ACTIVE_TIME
    }
}
