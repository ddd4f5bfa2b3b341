//! Holds calls that cannot be delivered yet, with limits on their number and time.

use std::time::{Duration, Instant};

use crate::pool::Unavailable;

/// How long a call is held while all endpoints refuse connections.
pub const REFUSED_TIMEOUT: Duration = Duration::from_secs(10);

/// The limits of the queue. Bodies are not read while a call is held, so that held calls cost
/// their headers and what the connection's window lets in.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// Calls that are held at once.
    pub calls: usize,
    /// The timeout of a call while there is no endpoint.
    pub call: Duration,
    /// The timeout of calls that daprd makes once and does not retry.
    pub once: Duration,
}

/// The number of held calls, and their limits.
#[derive(Debug)]
pub struct HoldQueue {
    bounds: Bounds,
    held: usize,
}

/// How long one call has been held.
#[derive(Debug)]
pub struct HoldTimer {
    once: bool,
    started: Instant,
    /// Since when all endpoints refuse connections.
    refused_since: Option<Instant>,
}

/// Why a held call failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HoldError {
    /// The queue is full.
    #[error("the app has no ready endpoint, and too many calls wait for one")]
    Full,
    /// There was no endpoint before the timeout.
    #[error("the app has no ready endpoint")]
    NoEndpoint,
    /// All endpoints refused connections until the timeout.
    #[error("no endpoint of the app accepts connections")]
    Refused,
    /// The call belongs to a turn of an actor whose endpoint is no longer listed and accepts no
    /// connections. No other endpoint can serve it.
    #[error("the endpoint that has the actor is gone")]
    ActorGone,
    /// The actor's calls at its former endpoint did not end.
    #[error("the actor's calls at its former endpoint have not ended")]
    ActorBusy,
}

/// Why a call is held.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// There is no endpoint.
    Unavailable(Unavailable),
    /// The actor's calls at its former endpoint have not ended.
    ActorBusy,
}

// === impl HoldQueue ===

impl HoldQueue {
    /// An empty queue.
    pub fn new(bounds: Bounds) -> Self {
        Self { bounds, held: 0 }
    }

    /// Adds a call. Those that daprd makes `once` are few, and not limited.
    ///
    /// # Errors
    /// If the queue is full.
    pub fn enter(&mut self, once: bool) -> Result<(), HoldError> {
        if self.held >= self.bounds.calls && !once {
            return Err(HoldError::Full);
        }
        self.held += 1;
        Ok(())
    }

    /// Removes a call.
    pub fn leave(&mut self) {
        self.held = self.held.saturating_sub(1);
    }

    /// How many calls are held.
    pub fn held(&self) -> usize {
        self.held
    }

    /// Until when a call is held before the next attempt, unless the endpoints change before.
    ///
    /// # Errors
    /// If its timeout has passed.
    pub fn wait(
        &self,
        timer: &mut HoldTimer,
        reason: Reason,
        now: Instant,
    ) -> Result<Instant, HoldError> {
        let end = timer.started + self.timeout(timer.once);
        match reason {
            Reason::ActorBusy => before(end, now, HoldError::ActorBusy),
            Reason::Unavailable(Unavailable::Empty) => {
                timer.refused_since = None;
                before(end, now, HoldError::NoEndpoint)
            }
            Reason::Unavailable(Unavailable::Refusing { until }) => {
                let since = *timer.refused_since.get_or_insert(now);
                let end = if timer.once {
                    end
                } else {
                    end.min(since + REFUSED_TIMEOUT)
                };
                before(end, now, HoldError::Refused).map(|end| end.min(until))
            }
        }
    }

    fn timeout(&self, once: bool) -> Duration {
        if once {
            self.bounds.once
        } else {
            self.bounds.call
        }
    }
}

fn before(end: Instant, now: Instant, otherwise: HoldError) -> Result<Instant, HoldError> {
    (now < end).then_some(end).ok_or(otherwise)
}

// === impl HoldTimer ===

impl HoldTimer {
    /// For a call that is held from now on; `once` if daprd does not retry it.
    pub fn new(once: bool, now: Instant) -> Self {
        Self {
            once,
            started: now,
            refused_since: None,
        }
    }
}
