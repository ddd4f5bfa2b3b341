//! Queues calls that cannot be delivered yet. Limits the number of these calls and their waiting
//! time.

use std::{
    fmt,
    time::{Duration, Instant},
};

use crate::pool::Unavailable;

/// How long a call may wait while all endpoints refuse connections.
pub const REFUSED_TIMEOUT: Duration = Duration::from_secs(10);

/// Limits for calls that wait for an endpoint. The proxy does not read the body of a waiting call.
/// Such a call uses memory only for its headers and for at most one flow-control window of data.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// Maximum number of calls that may wait for an endpoint.
    pub calls: usize,
    /// Maximum time that a call waits for an endpoint.
    pub call: Duration,
    /// Maximum waiting time for calls that daprd makes only once and does not retry.
    pub once: Duration,
}

/// Counts the calls that are waiting for an endpoint, and enforces their limits.
#[derive(Debug)]
pub struct HoldQueue {
    bounds: Bounds,
    held: usize,
}

/// Tracks how long one call has been waiting for an endpoint.
#[derive(Debug)]
pub struct HoldTimer {
    once: bool,
    started: Instant,
    /// The start of the current period in which all endpoints refuse connections.
    refused_since: Option<Instant>,
}

/// Why a call failed while waiting for an endpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HoldError {
    /// The queue is full.
    #[error("the app has no ready endpoint, and too many calls are already waiting for one")]
    Full,
    /// No endpoint became ready before the timeout.
    #[error("the app has no ready endpoint")]
    NoEndpoint,
    /// All endpoints refused connections until the timeout.
    #[error("all endpoints of the app are refusing connections")]
    Refused,
    /// The call continues an actor's turn at an endpoint that is gone. That endpoint is no longer
    /// listed and refuses connections. No other endpoint can continue the turn.
    #[error("the endpoint that hosts the actor no longer exists")]
    ActorGone,
    /// The actor's calls at its previous endpoint did not complete before the timeout.
    #[error("timed out waiting for the actor's calls at its previous endpoint to complete")]
    ActorBusy,
}

/// Why a call must wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// No endpoint is available.
    Unavailable(Unavailable),
    /// The actor still has calls in flight at its previous endpoint.
    ActorBusy,
}

// === impl HoldQueue ===

impl HoldQueue {
    /// Creates an empty queue.
    pub fn new(bounds: Bounds) -> Self {
        Self { bounds, held: 0 }
    }

    /// Adds a call to the queue. `once` is true for a call that daprd makes only once. Such calls
    /// are rare and are exempt from the queue's size limit.
    ///
    /// # Errors
    /// Returns [`HoldError::Full`] if the queue is full.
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

    /// Returns the number of waiting calls.
    pub fn held(&self) -> usize {
        self.held
    }

    /// Returns the time at which a waiting call should be retried. The caller should retry earlier
    /// if the endpoints change.
    ///
    /// # Errors
    /// Fails if the call's timeout has expired.
    pub fn wait(
        &self,
        timer: &mut HoldTimer,
        reason: Reason,
        now: Instant,
    ) -> Result<Instant, HoldError> {
        let deadline = timer.started + self.timeout(timer.once);
        match reason {
            Reason::ActorBusy => before(deadline, now, HoldError::ActorBusy),
            Reason::Unavailable(Unavailable::Empty) => {
                timer.refused_since = None;
                before(deadline, now, HoldError::NoEndpoint)
            }
            Reason::Unavailable(Unavailable::Starting { until }) => {
                timer.refused_since = None;
                before(deadline, now, HoldError::NoEndpoint).map(|deadline| deadline.min(until))
            }
            Reason::Unavailable(Unavailable::Refusing { until }) => {
                let since = *timer.refused_since.get_or_insert(now);
                let deadline = if timer.once {
                    deadline
                } else {
                    deadline.min(since + REFUSED_TIMEOUT)
                };
                before(deadline, now, HoldError::Refused).map(|deadline| deadline.min(until))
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

fn before(deadline: Instant, now: Instant, otherwise: HoldError) -> Result<Instant, HoldError> {
    (now < deadline).then_some(deadline).ok_or(otherwise)
}

// === impl Reason ===

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Unavailable(Unavailable::Empty | Unavailable::Starting { .. }) => {
                "no ready endpoint can take the call"
            }
            Self::Unavailable(Unavailable::Refusing { .. }) => "the endpoints refuse connections",
            Self::ActorBusy => "the actor has calls in flight at its previous endpoint",
        })
    }
}

// === impl HoldTimer ===

impl HoldTimer {
    /// Starts the timer for a call that begins to wait at `now`. `once` is true if daprd does not
    /// retry the call.
    pub fn new(once: bool, now: Instant) -> Self {
        Self {
            once,
            started: now,
            refused_since: None,
        }
    }
}
