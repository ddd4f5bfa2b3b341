//! The index by which a store orders its jobs, and the reads of that index.

use std::{hash::Hasher, ops::Range, sync::Arc};

use fnv::FnvHasher;
use jiff::Timestamp;
use prost::Message;
use trilby_model::NamespacedName;

use super::Size;
use crate::{
    StoredJob,
    engine::stored_metadata,
    job::Ticks,
    name,
    record::{Counter, Job},
    restore,
};

/// Number of values to which concurrency keys are hashed. It limits the queues that an app can create.
/// It is prime, so that all bits of the hash count.
const KEY_BUCKETS: u64 = 1_021;

/// Identifies a queue: `<consumer>/<app>/<concurrency key>/<restore>`.
///
/// The app is the one that has to execute the jobs. The app and the key are hashed, and the restore
/// is the ID of the [`Restore`](crate::Restore) that has stored the jobs, or 0. All three are
/// hexadecimal. The format is part of the store's schema.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct QueueId(Arc<str>);

/// The place of a job in its queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// The time of the job's next delivery, in Unix microseconds.
    pub due: i64,
    /// The job's revision, which is unique in the store.
    pub revision: i64,
}

/// The values under which a job is indexed.
#[derive(Clone, Debug)]
pub struct IndexEntry {
    /// The job's queue.
    pub queue: QueueId,
    /// The time of the job's next delivery, in Unix microseconds.
    pub due: i64,
    /// Number of failed deliveries for the current scheduled time.
    pub attempts: u32,
}

/// A stored job and its place in the index.
#[derive(Clone, Debug)]
pub struct IndexedJob {
    /// The job and its progress.
    pub job: StoredJob,
    /// The job's queue.
    pub queue: QueueId,
    /// The stored time of the job's next delivery, in Unix microseconds.
    pub due: i64,
}

/// A read that the store must execute, and confirm with [`LeaderEvent::ReadTaken`](crate::LeaderEvent::ReadTaken).
#[derive(Clone, Debug)]
pub enum Read {
    /// Find the queues of these consumers, except for those of an unfinished restore. Report the
    /// result as [`LeaderEvent::Queues`](crate::LeaderEvent::Queues).
    Queues(Vec<String>),
    /// Read a page, and report it as [`LeaderEvent::Page`](crate::LeaderEvent::Page).
    Page(PageRequest),
}

/// Selects consecutive jobs of a queue.
#[derive(Clone, Debug)]
pub struct PageRequest {
    /// The queue to read.
    pub queue: QueueId,
    /// The first position to include.
    pub from: Position,
    /// The latest due time to include, in Unix microseconds.
    pub until: i64,
    /// The page ends with the job that reaches this size.
    pub max: Size,
}

/// The response to a [`PageRequest`].
#[derive(Clone, Debug)]
pub struct Page {
    /// The queue of the request.
    pub queue: QueueId,
    /// The first position of the request.
    pub from: Position,
    /// The jobs, in the order of their positions.
    pub jobs: Vec<IndexedJob>,
    /// The position of the first job after the page, if there is one.
    pub next: Option<Position>,
    /// True if the page may lack jobs that were written after it was requested.
    pub was_deferred: bool,
}

// === impl QueueId ===

impl QueueId {
    /// Returns the prefix that the IDs of all queues of a consumer share.
    pub fn prefix(consumer: &str) -> String {
        format!("{consumer}/")
    }

    /// Returns the text that the ID of a queue contains if `app` has to execute its jobs. Rarely,
    /// the queues of another app contain the same text.
    pub fn infix(app: &NamespacedName) -> String {
        format!("/{:08x}/", hash(&app.name) >> 32)
    }

    /// Returns the ID as it is stored.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the name prefix of the queue's app or actor type ([`name::consumer`]).
    pub fn consumer(&self) -> &str {
        self.0.rsplitn(4, '/').last().unwrap_or_default()
    }

    pub(super) fn all_of(consumer: &str) -> Range<Self> {
        // `0` follows `/` in ASCII.
        Self::from(&*Self::prefix(consumer))..Self::from(&*format!("{consumer}0"))
    }

    fn new(consumer: &str, app: &NamespacedName, concurrency_key: &str, restore: u64) -> Self {
        let app = Self::infix(app);
        let key = hash(concurrency_key) % KEY_BUCKETS;
        Self(format!("{consumer}{app}{key:03x}/{restore:x}").into())
    }
}

impl From<&str> for QueueId {
    fn from(stored: &str) -> Self {
        Self(stored.into())
    }
}

/// Returns a hash that is the same in every release.
fn hash(text: &str) -> u64 {
    let mut hasher = FnvHasher::default();
    hasher.write(text.as_bytes());
    hasher.finish()
}

// === impl Position ===

impl Position {
    /// Converts a stored due time, which is in Unix microseconds.
    pub fn time(due: i64) -> Timestamp {
        let limit = if due < 0 {
            Timestamp::MIN
        } else {
            Timestamp::MAX
        };
        Timestamp::from_microsecond(due).unwrap_or(limit)
    }

    pub(super) fn due_time(self) -> Timestamp {
        Self::time(self.due)
    }
}

// === impl IndexEntry ===

impl IndexEntry {
    /// Indexes an encoded [`Job`] with its encoded [`Counter`], which is empty for a new job.
    ///
    /// A job that is due before its `arrival` is indexed at that time. daprd makes every step due at
    /// the start of its workflow, so old workflows would otherwise always overtake new ones.
    ///
    /// A job that is finished or cannot be scheduled is due at once. The engine then deletes or
    /// reports it. A job whose target is unknown gets a queue that no stream accepts.
    pub fn new(composed: &str, record: &[u8], progress: &[u8], arrival: Timestamp) -> Self {
        let job = Job::decode(record).unwrap_or_default();
        let counter = Counter::decode(progress).ok();
        let counter = counter.filter(|counter| counter.job_partition_id == job.partition_id);
        let counter = counter.unwrap_or_default();
        let due = Ticks::new(&job).ok().and_then(|ticks| ticks.next(&counter));

        let metadata = stored_metadata(&job.spec.unwrap_or_default()).unwrap_or_default();
        let consumer = name::consumer(&metadata).ok();
        let consumer = consumer.filter(|consumer| composed.starts_with(consumer));
        Self {
            queue: QueueId::new(
                &consumer.unwrap_or_default(),
                &name::executor(&metadata),
                metadata.concurrency_key.as_deref().unwrap_or_default(),
                restore::id_of(record).unwrap_or(0),
            ),
            due: due.map_or(arrival, |due| due.max(arrival)).as_microsecond(),
            attempts: counter.attempts,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_format_of_a_queue_id_does_not_change() {
        let app = NamespacedName::new("ns", "shop");
        let id = QueueId::new("app||ns||shop||", &app, "charge", 255);
        assert_eq!(id.as_str(), "app||ns||shop||/46dc5e18/274/ff");
        assert_eq!(id.consumer(), "app||ns||shop||");
        assert!(QueueId::all_of(id.consumer()).contains(&id));
    }
}
