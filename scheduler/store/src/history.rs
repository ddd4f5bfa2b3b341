//! Recent changes, for watches and for lists that take several requests.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use trilby_proto::etcd::{Event, KeyValue};

use crate::error::Error;

/// The budget for events, in bytes. A watch that is further behind is canceled.
const MAX_EVENT_BYTES: usize = 16 * 1024 * 1024;
/// The most that one revision counts towards [`MAX_EVENT_BYTES`]. A bulk delete of any size therefore
/// reaches the watches, and the history holds at most two such revisions.
const MAX_REVISION_BYTES: usize = MAX_EVENT_BYTES / 2;
/// The budget for previous values, in bytes. It is separate, so that deleting large values cancels no
/// watch, and a steady stream of events does not fail lists.
const MAX_PREVIOUS_BYTES: usize = 16 * 1024 * 1024;
/// The memory that an event takes in addition to its key and value, in bytes.
const OVERHEAD: usize = 256;

/// Changes in the order of their revisions. The last ones may not be committed yet, or never be.
#[derive(Debug)]
pub(crate) struct History {
    revisions: VecDeque<Revision>,
    event_bytes: usize,
    previous_bytes: usize,
    /// The first revision whose events are all here.
    oldest: i64,
    /// The first revision whose events all have their previous values. Not less than `oldest`.
    oldest_with_previous: i64,
}

/// The changes of one transaction.
#[derive(Debug)]
struct Revision {
    number: i64,
    events: Vec<Event>,
    /// Its share of [`MAX_EVENT_BYTES`].
    bytes: usize,
}

// === impl History ===

impl History {
    /// Creates a history without any change up to this revision.
    pub(crate) fn after(revision: i64) -> Self {
        Self {
            revisions: VecDeque::new(),
            event_bytes: 0,
            previous_bytes: 0,
            oldest: revision + 1,
            oldest_with_previous: revision + 1,
        }
    }

    /// Adds an event of the latest or the next revision, and drops what exceeds the budgets.
    pub(crate) fn push(&mut self, mut event: Event) {
        let number = event.kv.as_ref().map_or(0, |kv| kv.mod_revision);
        if number < self.oldest_with_previous {
            event.prev_kv = None;
        }
        let started = self.revisions.pop_back_if(|last| last.number == number);
        let mut revision = started.unwrap_or_else(|| Revision::new(number));
        let bytes = OVERHEAD + size(event.kv.as_ref());
        let bytes = bytes.min(MAX_REVISION_BYTES - revision.bytes);
        revision.bytes += bytes;
        self.event_bytes += bytes;
        self.previous_bytes += size(event.prev_kv.as_ref());
        revision.events.push(event);
        self.revisions.push_back(revision);
        while self.previous_bytes > MAX_PREVIOUS_BYTES {
            self.drop_oldest_previous_values();
        }
        while self.event_bytes > MAX_EVENT_BYTES {
            self.forget(self.oldest);
        }
    }

    /// Forgets the changes up to and including this revision.
    pub(crate) fn forget(&mut self, up_to: i64) {
        while let Some(revision) = self.revisions.pop_front_if(|first| first.number <= up_to) {
            self.release(revision);
        }
        self.oldest = self.oldest.max(up_to + 1);
        self.oldest_with_previous = self.oldest_with_previous.max(self.oldest);
    }

    /// Removes the changes after this revision, because they were not committed.
    pub(crate) fn revert(&mut self, committed: i64) {
        while let Some(revision) = self.revisions.pop_back_if(|last| last.number > committed) {
            self.release(revision);
        }
        self.oldest = self.oldest.min(committed + 1);
        self.oldest_with_previous = self.oldest_with_previous.min(committed + 1);
    }

    /// Returns the events from one revision to another, both included. They are only certain to have their
    /// previous values if `needs_previous` is set.
    ///
    /// # Errors
    /// Returns the first revision that is available, if that is after `from`.
    pub(crate) fn between(
        &self,
        from: i64,
        to: i64,
        needs_previous: bool,
    ) -> Result<impl Iterator<Item = &Event>, i64> {
        let oldest = if needs_previous {
            self.oldest_with_previous
        } else {
            self.oldest
        };
        if from < oldest {
            return Err(oldest);
        }
        let revisions = self.revisions.range(self.position(from)..);
        let revisions = revisions.take_while(move |revision| revision.number <= to);
        Ok(revisions.flat_map(|revision| &revision.events))
    }

    /// Returns the values at `revision` of the keys that have changed since, up to `now`.
    ///
    /// # Errors
    /// If the revision is in the future, or the previous values since then were dropped.
    pub(crate) fn at(
        &self,
        revision: i64,
        now: i64,
    ) -> Result<BTreeMap<Bytes, Option<KeyValue>>, Error> {
        if revision > now {
            return Err(Error::FutureRevision);
        }
        let changes = self.between(revision + 1, now, true);
        let mut before = BTreeMap::new();
        for change in changes.map_err(|_| Error::Compacted)? {
            let key = change.kv.clone().unwrap_or_default().key;
            before.entry(key).or_insert_with(|| change.prev_kv.clone());
        }
        Ok(before)
    }

    fn position(&self, number: i64) -> usize {
        let is_earlier = |revision: &Revision| revision.number < number;
        self.revisions.partition_point(is_earlier)
    }

    fn drop_oldest_previous_values(&mut self) {
        let position = self.position(self.oldest_with_previous);
        if let Some(revision) = self.revisions.get_mut(position) {
            self.previous_bytes -= revision.drop_previous_values();
            self.oldest_with_previous = revision.number + 1;
        }
    }

    fn release(&mut self, mut revision: Revision) {
        self.event_bytes -= revision.bytes;
        self.previous_bytes -= revision.drop_previous_values();
    }
}

// === impl Revision ===

impl Revision {
    fn new(number: i64) -> Self {
        Self {
            number,
            // Most revisions have one event, and the default would allocate four.
            events: Vec::with_capacity(1),
            bytes: 0,
        }
    }

    /// Returns the number of bytes that were dropped.
    fn drop_previous_values(&mut self) -> usize {
        let previous = self.events.iter_mut().map(|event| event.prev_kv.take());
        previous.map(|kv| size(kv.as_ref())).sum()
    }
}

fn size(kv: Option<&KeyValue>) -> usize {
    kv.map_or(0, |kv| kv.key.len() + kv.value.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1024 * 1024;

    fn kv(revision: i64, value: usize) -> KeyValue {
        KeyValue {
            key: "a".into(),
            mod_revision: revision,
            value: vec![0; value].into(),
            ..KeyValue::default()
        }
    }

    fn change(revision: i64, value: usize, previous: usize) -> Event {
        Event {
            kv: Some(kv(revision, value)),
            prev_kv: (revision > 2).then(|| kv(revision - 1, previous)),
            ..Event::default()
        }
    }

    fn count(history: &History, from: i64) -> Result<usize, i64> {
        history.between(from, i64::MAX, false).map(Iterator::count)
    }

    #[test]
    fn forgets_and_says_so() {
        let mut history = History::after(1);
        (2..6).for_each(|revision| history.push(change(revision, 0, 0)));
        history.revert(4);
        assert_eq!(count(&history, 2), Ok(3));
        assert_eq!(history.at(2, 4).unwrap()["a".as_bytes()], Some(kv(2, 0)));
        assert_eq!(history.at(1, 4).unwrap()["a".as_bytes()], None);
        assert!(matches!(history.at(5, 4), Err(Error::FutureRevision)));
        history.forget(3);
        assert_eq!(count(&history, 3), Err(4));
        assert!(matches!(history.at(2, 4), Err(Error::Compacted)));
        assert!(history.at(3, 4).is_ok());
        history.forget(4);
        assert_eq!((history.event_bytes, history.previous_bytes), (0, 0));
    }

    #[test]
    fn previous_values_are_dropped_without_their_events() {
        let mut history = History::after(2);
        history.push(change(3, 0, 0));
        (0..40).for_each(|_| history.push(change(4, 0, MIB)));
        assert_eq!((count(&history, 3), history.previous_bytes), (Ok(41), 0));
        assert_eq!(history.between(4, 4, true).err(), Some(5));
        assert!(matches!(history.at(3, 4), Err(Error::Compacted)));
        history.revert(3);
        history.push(change(4, 0, 1));
        assert_eq!(history.at(3, 4).unwrap()["a".as_bytes()], Some(kv(3, 1)));
    }

    #[test]
    fn one_revision_of_any_size_is_kept_with_its_neighbours() {
        let (mut history, bulk) = (History::after(1), 2 * MAX_EVENT_BYTES / OVERHEAD);
        history.push(change(2, 0, 0));
        (0..bulk).for_each(|_| history.push(change(3, 0, 0)));
        history.push(change(4, 0, 0));
        assert_eq!(count(&history, 2), Ok(bulk + 2));
    }

    #[test]
    fn events_are_bounded_and_leave_room_for_previous_values() {
        let mut history = History::after(1);
        (2..=100).for_each(|revision| history.push(change(revision, MIB, 1)));
        assert_eq!(count(&history, 2), Err(86));
        assert!(history.at(85, 100).is_ok());
    }
}
