//! Tracks which upstream awaits each result of the app.
//!
//! A result names only its [`Key`]. Another daprd that awaits the same key would take the result of an
//! earlier turn of a workflow for that of the current turn, and so skip the events between them.

use std::{
    collections::HashMap,
    time::{Duration, Instant},
};

use super::work::{Key, Work};

/// How long the work of a closed upstream is remembered. An app can fail to return a result.
const RETENTION: Duration = Duration::from_hours(1);

/// The work that the app has received on one stream, and has not finished.
#[derive(Debug, Default)]
pub struct Ledger(HashMap<Key, Vec<Entry>>);

/// The recipient of a result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Recipient {
    /// The upstream with this number awaits the result.
    Upstream(u64),
    /// The upstream has closed, and another daprd repeats the work.
    Closed,
}

#[derive(Debug)]
struct Entry {
    upstream: u64,
    digest: Option<u64>,
    /// How many times the upstream has sent this work.
    count: u32,
    closed: Option<Instant>,
}

impl Ledger {
    /// Returns true if the app must not get `work` yet, because its result could not be told from that
    /// of different work from another upstream.
    pub fn is_ambiguous(&self, upstream: u64, work: &Work) -> bool {
        let mut entries = self.0.get(&work.key).into_iter().flatten();
        entries.any(|entry| entry.conflicts(upstream, work))
    }

    /// Records that the app gets `work`. Gives up on any work that makes it ambiguous.
    pub fn begin(&mut self, upstream: u64, work: &Work) {
        let entries = self.0.entry(work.key.clone()).or_default();
        entries.retain(|entry| !entry.conflicts(upstream, work));
        match entries.iter_mut().find(|entry| entry.upstream == upstream) {
            Some(entry) => entry.count = entry.count.saturating_add(1),
            None => entries.push(Entry {
                upstream,
                digest: work.digest,
                count: 1,
                closed: None,
            }),
        }
    }

    /// Records a result, and returns its recipient if the app has received such work. If several
    /// upstreams have sent the same work, the first result goes to the newest one that is open.
    pub fn finish(&mut self, key: &Key) -> Option<Recipient> {
        let entries = self.0.get_mut(key)?;
        let rank = |entry: &&mut Entry| (entry.closed.is_none(), entry.upstream);
        let entry = entries.iter_mut().max_by_key(rank)?;
        entry.count -= 1;
        let recipient = match entry.closed {
            None => Recipient::Upstream(entry.upstream),
            Some(_) => Recipient::Closed,
        };
        entries.retain(|entry| entry.count > 0);
        if entries.is_empty() {
            self.0.remove(key);
        }
        Some(recipient)
    }

    /// Returns true if `upstream` awaits no result.
    pub fn is_idle(&self, upstream: u64) -> bool {
        let mut entries = self.0.values().flatten();
        entries.all(|entry| entry.upstream != upstream)
    }

    /// Records that `upstream` has closed.
    pub fn close(&mut self, upstream: u64, now: Instant) {
        self.0.retain(|_, entries| {
            entries.retain_mut(|entry| {
                if entry.upstream == upstream {
                    entry.closed = Some(now);
                }
                entry.closed.is_none_or(|closed| now < closed + RETENTION)
            });
            !entries.is_empty()
        });
    }
}

impl Entry {
    fn conflicts(&self, upstream: u64, work: &Work) -> bool {
        self.upstream != upstream && (self.digest.is_none() || self.digest != work.digest)
    }
}
