//! The history of recent changes. It is used by watches and by paginated reads.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use trilby_proto::etcd::{Event, KeyValue};

use crate::error::Error;

/// Maximum total size of the events in the history, in bytes. A watch is canceled if it needs older
/// events.
const MAX_EVENT_BYTES: usize = 16 * 1024 * 1024;
/// Maximum number of bytes that one revision counts toward [`MAX_EVENT_BYTES`], even if the
/// revision is larger. This cap lets watches receive a bulk delete of any size. The history holds
/// at most two revisions that reach the cap.
const MAX_REVISION_BYTES: usize = MAX_EVENT_BYTES / 2;
/// Maximum total size of the keys' previous values in the history, in bytes. This limit is separate
/// from [`MAX_EVENT_BYTES`]. Deleting large values therefore cancels no watch, and a steady stream
/// of events does not make paginated reads fail.
const MAX_PREVIOUS_BYTES: usize = 16 * 1024 * 1024;
/// The memory that an event takes in addition to its key and value, in bytes.
const OVERHEAD: usize = 256;

/// Recent changes, ordered by revision. The newest changes may be uncommitted and can be reverted.
#[derive(Debug)]
pub(crate) struct History {
    revisions: VecDeque<Revision>,
    event_bytes: usize,
    previous_bytes: usize,
    /// The oldest revision whose events are all retained.
    oldest: i64,
    /// The oldest revision whose events all still include the previous values of their keys. Never
    /// less than `oldest`.
    oldest_with_previous: i64,
}

/// The changes of one transaction.
#[derive(Debug)]
struct Revision {
    number: i64,
    events: Vec<Event>,
    /// Bytes that this revision counts toward [`MAX_EVENT_BYTES`].
    bytes: usize,
}

// === impl History ===

impl History {
    /// Creates an empty history that starts after `revision`.
    pub(crate) fn after(revision: i64) -> Self {
        Self {
            revisions: VecDeque::new(),
            event_bytes: 0,
            previous_bytes: 0,
            oldest: revision + 1,
            oldest_with_previous: revision + 1,
        }
    }

    /// Adds an event, which must belong to the latest revision or the next one. Drops old data if
    /// the history exceeds its size limits.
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

    /// Discards the changes up to and including revision `up_to`.
    pub(crate) fn forget(&mut self, up_to: i64) {
        while let Some(revision) = self.revisions.pop_front_if(|first| first.number <= up_to) {
            self.release(revision);
        }
        self.oldest = self.oldest.max(up_to + 1);
        self.oldest_with_previous = self.oldest_with_previous.max(self.oldest);
    }

    /// Removes the uncommitted changes, which are those after revision `committed`.
    pub(crate) fn revert(&mut self, committed: i64) {
        while let Some(revision) = self.revisions.pop_back_if(|last| last.number > committed) {
            self.release(revision);
        }
        self.oldest = self.oldest.min(committed + 1);
        self.oldest_with_previous = self.oldest_with_previous.min(committed + 1);
    }

    /// Returns the events of the revisions `from..=to`. The events are guaranteed to have their
    /// previous values only if `needs_previous` is set.
    ///
    /// # Errors
    /// Fails if the history no longer reaches back to `from`. The error is the oldest available
    /// revision.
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

    /// Finds the keys that changed between `revision` and `now`, and returns the values that they
    /// had at `revision`.
    ///
    /// # Errors
    /// Fails if `revision` is in the future, or if the history has dropped the required previous
    /// values.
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

    /// Drops the previous values from this revision's events, and returns the number of dropped
    /// bytes.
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
    fn reports_discarded_revisions_as_compacted() {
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
    fn one_revision_of_any_size_is_kept_with_its_neighbors() {
        let mut history = History::after(1);
        let bulk = 2 * MAX_EVENT_BYTES / OVERHEAD;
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
