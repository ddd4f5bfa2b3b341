//! Holds back all jobs while sidecars replace their streams.
//!
//! When daprd gets a list of replicas, it cancels the jobs that it is running. The jobs that became
//! due during the change of replicas would be sent just before that, and would run twice.

use jiff::{SignedDuration, Timestamp};

/// daprd 1.18.12 also cancels its calls, and repeats them within 375 ms
/// (`pkg/runtime/scheduler/internal/clients/wrapper`). If a job had already finished by then, the
/// repeated call would create it again.
const DURATION: SignedDuration = SignedDuration::from_millis(500);
/// The longest pause that a series of changes can cause. Jobs then fire for at least [`DURATION`].
const MAX_DURATION: SignedDuration = SignedDuration::from_millis(1500);

/// The latest series of changes whose pauses overlap.
#[derive(Debug, Default)]
pub(super) struct ReconnectionPause {
    first: Timestamp,
    /// The end of the pause for the last change.
    end: Timestamp,
}

impl ReconnectionPause {
    /// Starts or extends a pause. Call this when sidecars get a new list of replicas.
    pub(super) fn start(&mut self, now: Timestamp) {
        let series = self.first..self.end.min(self.first + MAX_DURATION + DURATION);
        if !series.contains(&now) {
            self.first = now;
        }
        self.end = now + DURATION;
    }

    /// Returns the end of the pause, if it is in effect. A clock that is set back does not prolong it.
    pub(super) fn end(&self, now: Timestamp) -> Option<Timestamp> {
        let end = self.end.min(self.first + MAX_DURATION);
        (self.first..end).contains(&now).then_some(end)
    }
}
