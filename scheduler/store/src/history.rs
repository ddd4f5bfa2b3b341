//! The latest changes, for watches and for lists that take several requests.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use proto::etcd::{Event, KeyValue};

use crate::error::Error;

/// Of the changes that are kept. Whoever is behind by more reads all again.
const MAX_BYTES: usize = 16 * 1024 * 1024;
/// What a change takes beside keys and values.
const OVERHEAD: usize = 256;

/// Changes in the order of their revisions. The last ones may not be stored yet, or never be.
#[derive(Debug)]
pub(crate) struct History {
    changes: VecDeque<Event>,
    bytes: usize,
    /// The first revision whose changes are all here.
    oldest: i64,
}

// === impl History ===

impl History {
    /// Without any change up to this revision.
    pub(crate) fn after(revision: i64) -> Self {
        Self {
            changes: VecDeque::new(),
            bytes: 0,
            oldest: revision + 1,
        }
    }

    /// Adds a change, with what was there before, in place of the oldest ones.
    pub(crate) fn push(&mut self, change: Event) {
        self.bytes += size(&change);
        self.changes.push_back(change);
        while self.bytes > MAX_BYTES && self.drop_oldest() {}
    }

    /// Forgets the changes up to this revision.
    pub(crate) fn forget(&mut self, revision: i64) {
        let is_old = |change: &Event| self::revision(change) <= revision;
        while self.changes.front().is_some_and(is_old) && self.drop_oldest() {}
    }

    /// Takes back the changes after this revision: they are not stored.
    pub(crate) fn revert(&mut self, revision: i64) {
        while let Some(change) = self.changes.pop_back_if(|it| self::revision(it) > revision) {
            self.bytes -= size(&change);
        }
    }

    /// The changes from one revision to another, both included.
    ///
    /// # Errors
    /// With the first one that could be had, if some are gone.
    pub(crate) fn between(&self, from: i64, to: i64) -> Result<impl Iterator<Item = &Event>, i64> {
        if from < self.oldest {
            return Err(self.oldest);
        }
        let start = self.changes.partition_point(|it| revision(it) < from);
        let changes = self.changes.range(start..);
        Ok(changes.take_while(move |change| revision(change) <= to))
    }

    /// What the keys were at a revision that have changed since, up to `now`.
    ///
    /// # Errors
    /// If that is not known any more, or not yet.
    pub(crate) fn at(
        &self,
        revision: i64,
        now: i64,
    ) -> Result<BTreeMap<Bytes, Option<KeyValue>>, Error> {
        if revision > now {
            return Err(Error::FutureRevision);
        }
        let changes = self.between(revision + 1, now);
        let mut before = BTreeMap::new();
        for change in changes.map_err(|_| Error::Compacted)? {
            let key = change.kv.clone().unwrap_or_default().key;
            before.entry(key).or_insert_with(|| change.prev_kv.clone());
        }
        Ok(before)
    }

    fn drop_oldest(&mut self) -> bool {
        let dropped = self.changes.pop_front();
        if let Some(change) = &dropped {
            self.bytes -= size(change);
            self.oldest = revision(change) + 1;
        }
        dropped.is_some()
    }
}

fn revision(change: &Event) -> i64 {
    change.kv.as_ref().map_or(0, |kv| kv.mod_revision)
}

fn size(change: &Event) -> usize {
    let both = change.kv.iter().chain(&change.prev_kv);
    OVERHEAD + both.map(|kv| kv.key.len() + kv.value.len()).sum::<usize>()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kv(revision: i64, value: usize) -> KeyValue {
        KeyValue {
            key: "a".into(),
            mod_revision: revision,
            value: vec![0; value].into(),
            ..KeyValue::default()
        }
    }

    fn change(revision: i64, value: usize) -> Event {
        Event {
            kv: Some(kv(revision, value)),
            prev_kv: (revision > 2).then(|| kv(revision - 1, 0)),
            ..Event::default()
        }
    }

    #[test]
    fn forgets_and_says_so() {
        let mut history = History::after(1);
        (2..6).for_each(|revision| history.push(change(revision, 0)));
        history.revert(4);
        assert_eq!(history.between(2, 9).unwrap().count(), 3);
        assert_eq!(history.at(2, 4).unwrap()["a".as_bytes()], Some(kv(2, 0)));
        assert_eq!(history.at(1, 4).unwrap()["a".as_bytes()], None);
        assert!(matches!(history.at(5, 4), Err(Error::FutureRevision)));
        history.forget(3);
        assert_eq!(history.between(3, 9).err(), Some(4));
        assert!(matches!(history.at(2, 4), Err(Error::Compacted)));
        assert!(history.at(3, 4).is_ok());
        history.push(change(5, MAX_BYTES));
        assert_eq!((history.bytes, history.oldest), (0, 6));
    }
}
