//! Queues calls that cannot be delivered yet. Limits the number of these calls and their waiting
//! time.

use std::{
    fmt,
    time::{Duration, Instant},
};

use crate::pool::Unavailable;

/// Time after which a pod that lacks a handler is asked again. It may have been warming up.
pub(crate) const RECHECK_INTERVAL: Duration = Duration::from_secs(2);

/// How long a call may wait while all endpoints refuse connections.
pub const REFUSED_TIMEOUT: Duration = Duration::from_secs(10);
/// Interval between the attempts of an overdue event, unless the endpoints change earlier.
const OVERDUE_INTERVAL: Duration = Duration::from_mins(1);

/// What happens to a call that fails. This determines how long the call may wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallKind {
    /// A caller receives the error, and can retry.
    Request,
    /// daprd makes the call only once, so it would run without the app's configuration.
    Once,
    /// A message, a job, a reminder or the event of a binding, which may be discarded. It waits until
    /// daprd cancels it, as it would wait for a slow app. daprd's sources limit the number of events.
    Event,
}

/// Limits for calls that wait for an endpoint. The proxy does not read the body of a waiting call.
/// Such a call uses memory only for its headers and for at most one flow-control window of data.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// Number of waiting calls at which further requests are rejected.
    pub calls: usize,
    /// Maximum time that a request waits for an endpoint. An event is overdue after this time.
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
    kind: CallKind,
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

    /// Adds a call to the queue.
    ///
    /// # Errors
    /// Returns [`HoldError::Full`] for a [`CallKind::Request`] if the queue is full.
    pub fn enter(&mut self, kind: CallKind) -> Result<(), HoldError> {
        if self.held >= self.bounds.calls && kind == CallKind::Request {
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
    /// Fails if the call's timeout has expired. An event has no timeout.
    pub fn wait(
        &self,
        timer: &mut HoldTimer,
        reason: Reason,
        now: Instant,
    ) -> Result<Instant, HoldError> {
        let deadline = match timer.kind {
            CallKind::Once => timer.started + self.bounds.once,
            CallKind::Event if self.is_overdue(timer, now) => now + OVERDUE_INTERVAL,
            CallKind::Request | CallKind::Event => timer.started + self.bounds.call,
        };
        match reason {
            Reason::ActorBusy => before(deadline, now, HoldError::ActorBusy),
            Reason::Unavailable(Unavailable::NoHandler) => {
                timer.refused_since = None;
                Ok(deadline.min(now + RECHECK_INTERVAL))
            }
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
                let deadline = match timer.kind {
                    CallKind::Request => deadline.min(since + REFUSED_TIMEOUT),
                    CallKind::Once | CallKind::Event => deadline,
                };
                before(deadline, now, HoldError::Refused).map(|deadline| deadline.min(until))
            }
        }
    }

    /// Returns true for an event that has waited as long as a request may.
    pub fn is_overdue(&self, timer: &HoldTimer, now: Instant) -> bool {
        timer.kind == CallKind::Event && now >= timer.started + self.bounds.call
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
            Self::Unavailable(Unavailable::NoHandler) => "no endpoint has subscribed to the event",
            Self::Unavailable(Unavailable::Refusing { .. }) => "the endpoints refuse connections",
            Self::ActorBusy => "the actor has calls in flight at its previous endpoint",
        })
    }
}

// === impl HoldTimer ===

impl HoldTimer {
    /// Starts the timer for a call that begins to wait at `now`.
    pub fn new(kind: CallKind, now: Instant) -> Self {
        Self {
            kind,
            started: now,
            refused_since: None,
        }
    }

    /// Returns the kind of the call.
    pub fn kind(&self) -> CallKind {
        self.kind
    }
}
