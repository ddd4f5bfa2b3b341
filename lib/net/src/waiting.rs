//! The connections of a port that wait for their clients, and which of them gives way.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, HashMap},
    time::Duration,
};

use tokio::time::Instant;

use crate::Source;

/// How long a connection may wait before it counts as part of a flood rather than a burst.
const GRACE_PERIOD: Duration = Duration::from_secs(5);

/// Waiting connections by source, the oldest first.
#[derive(Debug)]
pub(crate) struct Waiting<C> {
    /// Above this count, connections that have waited for [`GRACE_PERIOD`] are closed.
    most: usize,
    /// Above this count, connections of any age are closed. At least `most`.
    burst: usize,
    count: usize,
    next: u64,
    sources: HashMap<Source, BTreeMap<u64, (Instant, C)>>,
}

// === impl Waiting ===

impl<C> Waiting<C> {
    pub(crate) fn new(most: usize) -> Self {
        Self {
            most,
            burst: most,
            count: 0,
            next: 0,
            sources: HashMap::new(),
        }
    }

    /// Allows up to `burst` connections while they are within their grace period.
    pub(crate) fn allow_burst(&mut self, burst: usize) {
        self.burst = burst.max(self.most);
    }

    /// Adds a connection. Returns its number, and the connection to close if there are too many.
    pub(crate) fn enter(&mut self, source: Source, connection: C) -> (u64, Option<C>) {
        let number = self.next;
        self.next += 1;
        self.count += 1;
        self.sources
            .entry(source)
            .or_default()
            .insert(number, (Instant::now(), connection));
        let excess = if self.count > self.burst {
            self.evict()
        } else if self.count > self.most {
            self.evict_older_than(GRACE_PERIOD)
        } else {
            None
        };
        (number, excess)
    }

    /// Removes a connection, unless it was evicted.
    pub(crate) fn leave(&mut self, source: Source, number: u64) -> Option<C> {
        let waiting = self.sources.get_mut(&source)?;
        let (_, connection) = waiting.remove(&number)?;
        if waiting.is_empty() {
            self.sources.remove(&source);
        }
        self.count -= 1;
        Some(connection)
    }

    /// Removes the oldest connection of the source that has most.
    pub(crate) fn evict(&mut self) -> Option<C> {
        self.evict_older_than(Duration::ZERO)
    }

    /// Like [`Self::evict`], but removes nothing if that connection has waited for less than `age`.
    fn evict_older_than(&mut self, age: Duration) -> Option<C> {
        let oldest = self.sources.iter().filter_map(|(source, waiting)| {
            let (number, (since, _)) = waiting.first_key_value()?;
            Some((waiting.len(), Reverse(*number), *source, *since))
        });
        let (_, Reverse(number), source, since) = oldest.max()?;
        (since.elapsed() >= age).then(|| self.leave(source, number))?
    }
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use super::*;

    fn source(last: u8) -> Source {
        IpAddr::from([10, 0, 0, last]).into()
    }

    #[test]
    fn the_oldest_of_the_largest_source_gives_way() {
        let mut waiting = Waiting::new(3);
        assert_eq!(waiting.enter(source(1), "honest").1, None);
        assert_eq!(waiting.enter(source(2), "first").1, None);
        assert_eq!(waiting.enter(source(2), "second").1, None);
        assert_eq!(waiting.enter(source(2), "third").1, Some("first"));
        assert_eq!(waiting.enter(source(3), "newcomer").1, Some("second"));
    }

    #[test]
    fn among_equals_the_oldest_gives_way() {
        let mut waiting = Waiting::new(2);
        waiting.enter(source(2), "first");
        waiting.enter(source(1), "second");
        assert_eq!(waiting.enter(source(3), "third").1, Some("first"));
    }

    #[tokio::test(start_paused = true)]
    async fn a_burst_loses_no_connection_within_the_grace_period() {
        let mut waiting = Waiting::new(1);
        waiting.allow_burst(10);
        for connection in 0..5 {
            assert_eq!(waiting.enter(source(1), connection).1, None);
        }
        tokio::time::advance(GRACE_PERIOD).await;
        assert_eq!(waiting.enter(source(1), 5).1, Some(0));
    }

    #[tokio::test(start_paused = true)]
    async fn a_flood_above_the_burst_limit_closes_its_own_connections() {
        let mut waiting = Waiting::new(1);
        waiting.allow_burst(3);
        waiting.enter(source(1), "honest");
        waiting.enter(source(2), "first");
        waiting.enter(source(2), "second");
        assert_eq!(waiting.enter(source(2), "third").1, Some("first"));
    }

    #[test]
    fn who_left_makes_room() {
        let mut waiting = Waiting::new(1);
        let (number, _) = waiting.enter(source(1), "first");
        assert_eq!(waiting.leave(source(1), number), Some("first"));
        assert_eq!(waiting.leave(source(1), number), None);
        assert_eq!(waiting.enter(source(1), "second").1, None);
        assert_eq!(waiting.sources.len(), 1);
    }
}
