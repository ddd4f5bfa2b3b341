//! Assigns placement orders to leadership terms, using the elections that the replicas have logged.
//!
//! A process can lead more than once. It steps down without exiting after a split vote, and when it
//! discards a log that has diverged.

use std::time::Duration;

use crate::replicas::members::Incarnation;

/// A process, and the number of elections that its replica has won.
pub(crate) type Term = (Incarnation, usize);

/// The times at which each replica was elected, measured from the Unix epoch.
pub(crate) struct Elections(Vec<Vec<Duration>>);

/// A replica logs this message before it sends the first order of a term.
const ELECTED: &str = "elected placement leader";

impl Elections {
    /// Reads the elections from one log for each replica.
    pub(crate) fn parse(logs: &[String]) -> Self {
        let times = |log: &String| {
            let elections = log.lines().filter(|line| line.contains(ELECTED));
            elections.map(time).collect()
        };
        Self(logs.iter().map(times).collect())
    }

    /// Returns the term that an order from `source` belongs to, if the order arrived at time `at`.
    pub(crate) fn term(&self, source: Incarnation, at: Duration) -> Term {
        let (replica, _) = source;
        let won = self.0[replica].iter().filter(|elected| **elected <= at);
        (source, won.count())
    }
}

/// Returns the timestamp of a log line as the time since the Unix epoch.
pub(crate) fn time(line: &str) -> Duration {
    let stamp = line.split('"').nth(1).unwrap_or_default();
    let stamp: jiff::Timestamp = stamp.parse().unwrap();
    stamp.as_duration().unsigned_abs()
}
