//! Detects whether two replicas acted as the leader at the same time.

use std::{collections::BTreeMap, fmt::Debug, time::Duration};

/// The first and last time at which each leader was observed. All times are measured from the same
/// arbitrary starting point.
///
/// The key `L` identifies one leadership term, so it must change when a replica is elected again.
#[derive(Clone, Debug)]
pub struct LeaderTerms<L>(BTreeMap<L, (Duration, Duration)>);

/// How much two leadership terms may overlap before the overlap is reported. A short overlap is
/// normal, because messages from the previous leader may still be in flight or queued at the
/// receiver.
const IN_FLIGHT_MARGIN: Duration = Duration::from_millis(200);

// === impl LeaderTerms ===

impl<L> Default for LeaderTerms<L> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<L: Clone + Debug + Ord> LeaderTerms<L> {
    /// Records that `leader` was observed as the leader at time `at`.
    pub fn record(&mut self, leader: L, at: Duration) {
        let (first, last) = self.0.entry(leader).or_insert((at, at));
        *first = (*first).min(at);
        *last = (*last).max(at);
    }

    /// Returns two leaders whose terms overlap, and the length of the overlap.
    pub fn overlap(&self) -> Option<(L, L, Duration)> {
        let mut terms: Vec<_> = self.0.iter().collect();
        terms.sort_by_key(|(_, (first, _))| *first);
        let mut before: Option<(&L, Duration)> = None;
        for (leader, (first, last)) in terms {
            let (other, until) = before.unwrap_or((leader, Duration::ZERO));
            let overlap = until.saturating_sub(*first);
            if overlap >= IN_FLIGHT_MARGIN {
                return Some((other.clone(), leader.clone(), overlap));
            }
            if until <= *last {
                before = Some((leader, *last));
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn overlap(seen: &[(char, u64)]) -> Option<(char, char, Duration)> {
        let mut terms = LeaderTerms::default();
        for (leader, second) in seen {
            terms.record(*leader, Duration::from_secs(*second));
        }
        terms.overlap()
    }

    #[test]
    fn detects_overlapping_terms() {
        let seen = [('a', 1), ('b', 3), ('a', 4), ('b', 6)];
        assert_eq!(overlap(&seen), Some(('a', 'b', Duration::from_secs(1))));
        let seen = [('a', 1), ('b', 2), ('c', 4), ('a', 6)];
        assert_eq!(overlap(&seen), Some(('a', 'b', Duration::from_secs(4))));
    }

    #[test]
    fn accepts_consecutive_terms() {
        assert_eq!(overlap(&[('a', 1), ('a', 3), ('b', 3), ('c', 9)]), None);
    }
}
