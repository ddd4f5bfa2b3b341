//! Tracks a port's waiting connections and chooses which one to evict. A connection is *waiting*
//! while the server expects data from the client.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, HashMap},
    time::Duration,
};

use tokio::time::Instant;

use crate::SourceAddress;

/// How long a waiting connection is protected from eviction during a burst of connections. A
/// connection that waits longer is treated as part of a flood.
const GRACE_PERIOD: Duration = Duration::from_secs(5);

/// The waiting connections of a port, grouped by source address and ordered oldest first.
#[derive(Debug)]
pub(crate) struct Waiting<C> {
    /// Soft limit on the number of waiting connections. Above this limit, connections that have
    /// waited for at least [`GRACE_PERIOD`] are closed.
    limit: usize,
    /// Hard limit on the number of waiting connections. Above this limit, connections of any age
    /// are closed. Never less than `limit`.
    burst: usize,
    count: usize,
    next: u64,
    sources: HashMap<SourceAddress, BTreeMap<u64, (Instant, C)>>,
}

// === impl Waiting ===

impl<C> Waiting<C> {
    pub(crate) fn new(limit: usize) -> Self {
        Self {
            limit,
            burst: limit,
            count: 0,
            next: 0,
            sources: HashMap::new(),
        }
    }

    /// Raises the hard limit on waiting connections to `burst`. Above the soft limit, a connection
    /// is protected from eviction only for [`GRACE_PERIOD`].
    pub(crate) fn allow_burst(&mut self, burst: usize) {
        self.burst = burst.max(self.limit);
    }

    /// Adds a waiting connection and returns its sequence number. If too many connections are
    /// waiting, also returns a connection that the caller must close.
    pub(crate) fn enter(&mut self, source: SourceAddress, connection: C) -> (u64, Option<C>) {
        let number = self.next;
        self.next += 1;
        self.count += 1;
        self.sources
            .entry(source)
            .or_default()
            .insert(number, (Instant::now(), connection));
        let excess = if self.count > self.burst {
            self.evict()
        } else if self.count > self.limit {
            self.evict_older_than(GRACE_PERIOD)
        } else {
            None
        };
        (number, excess)
    }

    /// Removes a connection and returns it. Returns `None` if it was already evicted.
    pub(crate) fn leave(&mut self, source: SourceAddress, number: u64) -> Option<C> {
        let waiting = self.sources.get_mut(&source)?;
        let (_, connection) = waiting.remove(&number)?;
        if waiting.is_empty() {
            self.sources.remove(&source);
        }
        self.count -= 1;
        Some(connection)
    }

    /// Finds the source address with the most waiting connections, and removes that address's
    /// oldest connection.
    pub(crate) fn evict(&mut self) -> Option<C> {
        self.evict_older_than(Duration::ZERO)
    }

    /// Like [`Self::evict`], but removes nothing if the selected connection has waited for less
    /// than `age`.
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

    fn source(last: u8) -> SourceAddress {
        IpAddr::from([10, 0, 0, last]).into()
    }

    #[test]
    fn evicts_oldest_connection_of_largest_source() {
        let mut waiting = Waiting::new(3);
        assert_eq!(waiting.enter(source(1), "honest").1, None);
        assert_eq!(waiting.enter(source(2), "first").1, None);
        assert_eq!(waiting.enter(source(2), "second").1, None);
        assert_eq!(waiting.enter(source(2), "third").1, Some("first"));
        assert_eq!(waiting.enter(source(3), "newcomer").1, Some("second"));
    }

    #[test]
    fn evicts_oldest_connection_when_sources_tie() {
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
    fn leaving_frees_a_slot() {
        let mut waiting = Waiting::new(1);
        let (number, _) = waiting.enter(source(1), "first");
        assert_eq!(waiting.leave(source(1), number), Some("first"));
        assert_eq!(waiting.leave(source(1), number), None);
        assert_eq!(waiting.enter(source(1), "second").1, None);
        assert_eq!(waiting.sources.len(), 1);
    }
}
