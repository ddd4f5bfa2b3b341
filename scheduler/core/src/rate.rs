//! A limit on bytes per second for each namespace.

use std::{collections::HashMap, time::Duration};

/// Size of each token bucket, expressed as the time needed to fill it at the allowed rate. An idle
/// namespace can use the whole bucket in one burst.
const BURST: Duration = Duration::from_secs(8);

/// A token bucket per namespace, implemented with the generic cell rate algorithm.
///
/// All times are durations since an arbitrary start on a monotonic clock.
#[derive(Debug, Default)]
pub struct RateLimiter {
    /// The time at which each bucket is full again. A namespace with a full bucket needs no entry.
    refilled: HashMap<String, Duration>,
    /// The time of the next cleanup, which removes the entries of full buckets.
    next_cleanup: Duration,
}

// === impl RateLimiter ===

impl RateLimiter {
    /// Returns how long a namespace must wait to be within its rate limit again, given the bytes
    /// charged so far.
    pub fn delay(&self, namespace: &str, now: Duration) -> Duration {
        let refilled = self.refilled.get(namespace).copied().unwrap_or_default();
        refilled.saturating_sub(now + BURST)
    }

    /// Charges `bytes` to a namespace that may use `rate` bytes per second.
    pub fn charge(&mut self, namespace: &str, bytes: u64, rate: u64, now: Duration) {
        if now >= self.next_cleanup {
            self.refilled.retain(|_, refilled| *refilled > now);
            self.next_cleanup = now + BURST;
        }
        let cost = Duration::from_nanos(bytes.saturating_mul(1_000_000_000) / rate.max(1));
        let refilled = self.refilled.entry(namespace.to_owned()).or_default();
        *refilled = now.max(*refilled).saturating_add(cost);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn only_the_namespace_that_exceeds_its_burst_waits() {
        let mut limiter = RateLimiter::default();
        limiter.charge("greedy", 100 * BURST.as_secs(), 100, SECOND);
        assert_eq!(limiter.delay("greedy", SECOND), Duration::ZERO);
        limiter.charge("greedy", 300, 100, SECOND);
        assert_eq!(limiter.delay("greedy", SECOND), 3 * SECOND);
        assert_eq!(limiter.delay("greedy", 4 * SECOND), Duration::ZERO);
        assert_eq!(limiter.delay("other", SECOND), Duration::ZERO);
    }

    #[test]
    fn idle_time_earns_no_more_than_the_burst() {
        let mut limiter = RateLimiter::default();
        limiter.charge("gone", 1, 100, SECOND);
        let later = 1000 * SECOND;
        limiter.charge("shop", 100 * (BURST.as_secs() + 1), 100, later);
        assert_eq!(limiter.delay("shop", later), SECOND);
        assert_eq!(limiter.refilled.len(), 1);
    }
}
