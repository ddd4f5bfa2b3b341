//! Exponential backoff for evicting pods that have no sidecar.
//!
//! Evictions become less frequent if the replacement pods also lack a sidecar, or if the API server
//! rejects the evictions.

use std::collections::BTreeMap;

/// Initial backoff, in seconds. The backoff applies to evicting a replacement pod that also lacks a
/// sidecar, and to retrying a rejected eviction. It doubles with each attempt.
const INITIAL_BACKOFF: i64 = 60;
const MAX_BACKOFF: i64 = 3600;

/// How long a workload's eviction history is kept after its replacement pods have sidecars, in
/// seconds.
const RETENTION: i64 = 2 * MAX_BACKOFF;

/// Whether an allowed eviction is a first attempt or a repeated one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Eviction {
    /// The pod is not the replacement for an evicted pod. Either no pod with the same owner has
    /// been evicted, or this pod was created before the last such eviction.
    First,
    /// The pod replaces an evicted pod and has no sidecar either.
    Repeated,
}

/// Eviction history by the UID of the pods' owner. Times are Unix timestamps in seconds.
#[derive(Clone, Debug, Default)]
pub struct EvictionBackoff {
    evicted: BTreeMap<String, Attempts>,
    refused: BTreeMap<String, Attempts>,
}

#[derive(Clone, Debug)]
struct Attempts {
    /// The start time of the backoff. For rejected evictions, this is the time of the last
    /// rejection. For successful evictions, this is the time of the latest `Eviction::Repeated`, or
    /// else of the first eviction for the owner.
    last: i64,
    repeated: u32,
}

// === impl EvictionBackoff ===

impl EvictionBackoff {
    /// Returns the type of eviction if a pod of `owner` may be evicted now.
    ///
    /// Returns `None` if the pod replaces an evicted pod and the backoff has not elapsed. Also
    /// returns `None` if a `PodDisruptionBudget` recently blocked the eviction of a pod with the
    /// same owner.
    pub fn next(&self, owner: &str, created: i64, now: i64) -> Option<Eviction> {
        if self
            .refused
            .get(owner)
            .is_some_and(|attempts| now < attempts.next())
        {
            return None;
        }
        match self.evicted.get(owner) {
            Some(attempts) if created >= attempts.last => {
                (now >= attempts.next()).then_some(Eviction::Repeated)
            }
            _ => Some(Eviction::First),
        }
    }

    /// Records a successful eviction.
    pub fn evicted(&mut self, owner: &str, eviction: Eviction, now: i64) {
        self.refused.remove(owner);
        self.evicted.retain(|_, entry| now < entry.last + RETENTION);
        let attempts = self.evicted.entry(owner.to_owned());
        let attempts =
            attempts.and_modify(|entry| entry.repeat_if(eviction == Eviction::Repeated, now));
        attempts.or_insert_with(|| Attempts::first(now));
    }

    /// Records an eviction that the API server rejected temporarily.
    pub fn refused(&mut self, owner: &str, now: i64) {
        let attempts = self.refused.entry(owner.to_owned());
        let attempts = attempts.and_modify(|entry| entry.repeat_if(true, now));
        attempts.or_insert_with(|| Attempts::first(now));
    }

    /// Returns the earliest time at which a rejected eviction may be retried.
    ///
    /// Also forgets the owners that have no affected pods left. An owner is forgotten if its retry
    /// was due by `begun` and no further eviction was rejected. `begun` is the start time of the
    /// watchdog's last pass over the pods.
    pub fn next_retry(&mut self, begun: i64) -> Option<i64> {
        self.refused.retain(|_, attempts| begun < attempts.next());
        self.refused.values().map(Attempts::next).min()
    }
}

// === impl Attempts ===

impl Attempts {
    fn first(last: i64) -> Self {
        Self { last, repeated: 0 }
    }

    fn repeat_if(&mut self, is_repeated: bool, now: i64) {
        if is_repeated {
            self.last = now;
            self.repeated += 1;
        }
    }

    fn next(&self) -> i64 {
        self.last + (INITIAL_BACKOFF << self.repeated.min(16)).min(MAX_BACKOFF)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn evicts_all_existing_pods_immediately_and_tracks_owners_separately() {
        let mut backoff = EvictionBackoff::default();
        for now in 100..110 {
            assert_eq!(backoff.next("o", 50, now), Some(Eviction::First));
            backoff.evicted("o", Eviction::First, now);
        }
        assert_eq!(backoff.next("o", 101, 111), None);
        assert_eq!(backoff.next("other", 101, 111), Some(Eviction::First));
        backoff.evicted("other", Eviction::First, 100 + RETENTION);
        assert_eq!(backoff.evicted.len(), 1);
    }

    #[test]
    fn replacements_without_a_sidecar_wait_longer_each_time() {
        let mut backoff = EvictionBackoff::default();
        let mut now = 1000;
        backoff.evicted("o", Eviction::First, now);
        for wait in [60, 120, 240, 480, 960, 1920, 3600, 3600] {
            let created = now + 1;
            assert_eq!(backoff.next("o", created, now + wait - 1), None);
            now += wait;
            assert_eq!(backoff.next("o", created, now), Some(Eviction::Repeated));
            backoff.evicted("o", Eviction::Repeated, now);
        }
    }

    #[test]
    fn rejected_evictions_back_off_until_one_succeeds() {
        let mut backoff = EvictionBackoff::default();
        for (now, next) in [(0, 60), (60, 180), (180, 420)] {
            assert_eq!(backoff.next("o", 0, now), Some(Eviction::First));
            backoff.refused("o", now);
            assert_eq!(backoff.next_retry(now), Some(next));
            assert_eq!(backoff.next("o", 0, next - 1), None);
        }
        // If a retry was due but not attempted, the pod no longer exists.
        assert_eq!(backoff.clone().next_retry(420), None);
        backoff.evicted("o", Eviction::First, 420);
        assert_eq!(backoff.next("o", 0, 421), Some(Eviction::First));
        assert_eq!(backoff.next_retry(419), None);
    }
}
