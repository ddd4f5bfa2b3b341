//! Decides when a session next tries to open a tunnel, and which failures it prints.

use std::time::Duration;

use trilby_runtime::Backoff;

/// Delay after the first of consecutive failures.
const MIN_BACKOFF: Duration = Duration::from_millis(500);
/// Longest delay between two attempts.
const MAX_BACKOFF: Duration = Duration::from_secs(30);
/// Delay after an attempt that reached a pod. The next attempt may reach another pod.
const NEXT_POD_DELAY: Duration = Duration::from_millis(100);
/// Maximum number of duplicates that are retried quickly, counted since the last new tunnel. A
/// duplicate is an attempt that reaches a pod that already has a tunnel.
const MAX_DUPLICATES: u32 = 50;
/// The failure that is reported after too many duplicates.
const UNREACHABLE_PODS: &str = "the load balancer does not lead to every pod of the shared \
     instance, so some calls cannot arrive";

/// The outcome of the attempts since a tunnel was last opened.
#[derive(Debug)]
pub(crate) struct Reconnection {
    backoff: Backoff,
    delay: Duration,
    duplicates: u32,
    last_failure: Option<String>,
}

// === impl Reconnection ===

impl Reconnection {
    pub(crate) fn new() -> Self {
        Self {
            backoff: Backoff::new(MIN_BACKOFF, MAX_BACKOFF),
            delay: Duration::ZERO,
            duplicates: 0,
            last_failure: None,
        }
    }

    /// Returns the delay before the next attempt.
    pub(crate) fn delay(&self) -> Duration {
        self.delay
    }

    /// Records that an attempt opened a tunnel.
    pub(crate) fn opened(&mut self) {
        *self = Self {
            delay: NEXT_POD_DELAY,
            ..Self::new()
        };
    }

    /// Records that a tunnel closed.
    pub(crate) fn closed(&mut self) {
        self.delay = self.backoff.next_wait();
    }

    /// Records that an attempt reached a pod that already has a tunnel. Returns the failure to
    /// print, if any.
    pub(crate) fn duplicate(&mut self) -> Option<&str> {
        if self.duplicates == MAX_DUPLICATES {
            return self.failed(UNREACHABLE_PODS);
        }
        self.duplicates += 1;
        self.delay = NEXT_POD_DELAY;
        None
    }

    /// Records that an attempt failed. Returns the failure to print, or `None` if it repeats the
    /// previous failure.
    pub(crate) fn failed(&mut self, failure: &str) -> Option<&str> {
        self.delay = self.backoff.next_wait();
        if self.last_failure.as_deref() == Some(failure) {
            return None;
        }
        Some(self.last_failure.insert(failure.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_back_off_until_a_tunnel_opens() {
        let mut reconnection = Reconnection::new();
        assert_eq!(reconnection.delay(), Duration::ZERO);
        for _ in 0..10 {
            reconnection.failed("refused");
        }
        assert!((MAX_BACKOFF / 2..=MAX_BACKOFF).contains(&reconnection.delay()));
        reconnection.opened();
        assert_eq!(reconnection.delay(), NEXT_POD_DELAY);
        reconnection.closed();
        assert!((MIN_BACKOFF..=MIN_BACKOFF * 2).contains(&reconnection.delay()));
    }

    #[test]
    fn prints_a_repeated_failure_once_per_outage() {
        let mut reconnection = Reconnection::new();
        assert_eq!(reconnection.failed("refused"), Some("refused"));
        assert_eq!(reconnection.failed("refused"), None);
        assert_eq!(reconnection.failed("timed out"), Some("timed out"));
        reconnection.opened();
        assert_eq!(reconnection.failed("timed out"), Some("timed out"));
    }

    #[test]
    fn too_many_duplicates_count_as_failures_until_a_tunnel_opens() {
        let mut reconnection = Reconnection::new();
        for _ in 0..MAX_DUPLICATES {
            assert_eq!(reconnection.duplicate(), None);
            assert_eq!(reconnection.delay(), NEXT_POD_DELAY);
        }
        assert_eq!(reconnection.duplicate(), Some(UNREACHABLE_PODS));
        assert_eq!(reconnection.duplicate(), None);
        assert!(reconnection.delay() >= MIN_BACKOFF);
        reconnection.opened();
        assert_eq!(reconnection.duplicate(), None);
        assert_eq!(reconnection.delay(), NEXT_POD_DELAY);
    }
}
