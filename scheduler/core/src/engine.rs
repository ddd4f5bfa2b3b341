//! Tracks the jobs of one replica: which are due, which wait for a stream, and which need a write.
//!
//! A job is in exactly one state at a time. A *tick* is one scheduled firing of a job. A job is
//! *staged* if it is due but no stream accepts it.
//!
//! ```text
//!            due                    ack                   written
//!   queued ───────► in flight ─────────────► writing ──────────────► queued, or gone
//!     ▲              │
//!     │    no stream │
//!     └──── staged ◄─┘
//!  a stream opens
//! ```
//!
//! As a result, the deliveries of a job never overlap, and a job has at most one write in flight.
//! The next tick is queued only after the previous one is stored, so at most one tick is repeated
//! if the replica crashes.
//!
//! A job's counter is written with compare-and-swap. A delayed write therefore cannot undo newer
//! progress that another replica has stored. A network partition can cause such a delay.
//!
//! The engine keeps its state when the set of replicas changes. [`Engine::stop`] pauses deliveries,
//! and [`Engine::load`] begins to load the jobs of the new partition. Each job can fire as soon as
//! it has been loaded again. [`Engine::finish_load`] drops the jobs that the replica no longer owns.
//! An in-flight job that the replica still owns keeps waiting for its acknowledgment. Dapr's
//! scheduler would deliver such a job again.
//!
//! The jobs of an unfinished restore are *held*. They are queued when the restore has finished.

mod entry;
mod excuses;
mod summary;
mod write;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    ops::Bound,
    sync::Arc,
};

use jiff::{SignedDuration, Timestamp};
use trilby_model::NamespacedName;

pub use self::entry::{Delivery, JobError, StoredCounter, StoredJob, Trigger};
pub(crate) use self::entry::{State, stored_metadata};
pub use self::summary::{JobState, JobStatus, OVERDUE_AFTER, Snapshot, Summary};
pub use self::write::{Change, Version, Write};
use self::{entry::Entry, excuses::Excuses};
use crate::{
    backlog::{Backlogs, Share},
    job::Outcome,
    partition::{Partition, Quorum},
    restore,
};

/// The result of a [`Write`].
#[derive(Clone, Debug, PartialEq)]
pub enum WriteResult {
    /// The change was stored.
    Applied {
        /// The revision of the transaction.
        revision: i64,
    },
    /// Nothing was stored, because the job was overwritten or deleted.
    JobModified,
    /// Nothing was stored, because the counter was modified. Contains the current counter, if any.
    CounterModified(Option<StoredCounter>),
}

/// The state machine for the jobs of one replica. See the [module documentation](self).
#[derive(Debug, Default)]
pub struct Engine {
    quorum: Quorum,
    phase: Phase,
    /// Number of the current generation of jobs. Each [`Engine::load`] increments it. Jobs of older
    /// generations do not fire, and [`Engine::finish_load`] drops them.
    generation: u32,
    /// The ID of the unfinished restore, if there is one.
    restore: Option<u64>,
    deliveries: u64,
    /// The entries are boxed, because up to half of a hash table's slots are empty.
    jobs: HashMap<Arc<str>, Box<Entry>>,
    /// The queued jobs of the current generation, ordered by due time.
    queue: BTreeSet<(Timestamp, Version)>,
    /// Names of the due jobs that no stream accepts.
    staged: BTreeSet<Arc<str>>,
    /// Names of the jobs that have left the memory since the last [`Engine::take_removed`].
    removed: Vec<Arc<str>>,
    /// Counts the staged jobs and the unresolved triggers. The trigger of a deleted job counts too,
    /// because the app may still be running that job.
    backlogs: Backlogs,
    pub(crate) excuses: Excuses,
}

#[derive(Debug, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Stopped,
    Loading,
    Loaded,
}

// === impl Engine ===

impl Engine {
    /// Creates an engine that retries failing reminders while placement may hold their host. One
    /// placement leader holds a host for at most `hold`.
    pub(crate) fn new(hold: SignedDuration) -> Self {
        Self {
            excuses: Excuses::new(hold),
            ..Self::default()
        }
    }

    /// Stops firing jobs. Call this as soon as another replica might own this replica's jobs.
    pub fn stop(&mut self) {
        self.phase = Phase::Stopped;
    }

    /// Returns true if no job fires, because other replicas might own the jobs.
    pub(crate) fn is_stopped(&self) -> bool {
        self.phase == Phase::Stopped
    }

    /// Returns true if the engine fires jobs, and has finished loading them.
    pub(crate) fn is_loaded(&self) -> bool {
        self.phase == Phase::Loaded
    }

    /// Takes ownership of all jobs, and fires those that are in memory without a load.
    pub(crate) fn resume(&mut self) {
        self.quorum.partition = Partition { index: 0, count: 1 };
        self.phase = Phase::Loaded;
    }

    /// Begins to load the jobs that `quorum` assigns to this replica. From now on, only jobs that are
    /// passed to [`Engine::put`] after this call fire.
    ///
    /// Call [`Engine::put`] for every stored job, and then [`Engine::finish_load`]. Jobs of other
    /// partitions are ignored. Calling this method again restarts the load.
    pub fn load(&mut self, quorum: Quorum) {
        self.phase = Phase::Loading;
        self.quorum = quorum;
        self.generation = self.generation.wrapping_add(1);
        self.queue.clear();
    }

    /// Drops the jobs that were not loaded again. Does nothing if the engine was stopped while the
    /// jobs were loading.
    pub fn finish_load(&mut self) {
        if self.phase != Phase::Loading {
            return;
        }
        let jobs = self.jobs.iter();
        let gone = jobs.filter(|(_, entry)| entry.generation != self.generation);
        for name in gone.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
            self.delete(&name);
        }
        self.phase = Phase::Loaded;
    }

    /// Sets the ID of the unfinished restore, and queues the jobs of the previous restore.
    pub fn set_restore(&mut self, restore: Option<u64>) {
        let previous = std::mem::replace(&mut self.restore, restore);
        if previous.is_none() || previous == restore {
            return;
        }
        let mut released = Vec::new();
        for (name, entry) in &mut self.jobs {
            if entry.state == State::Held {
                entry.state = State::Queued;
                if entry.generation == self.generation {
                    released.push((entry.due, entry.version(name)));
                }
            }
        }
        // Building a tree from a list is several times faster than inserting each job.
        self.queue.append(&mut released.into_iter().collect());
    }

    /// Adds a job that was loaded, created or changed, and drops its previous version.
    ///
    /// # Errors
    /// Fails if the record cannot be decoded, has an invalid schedule or does not match its key.
    /// The record stays in the store, and the previous version is still dropped.
    pub fn put(&mut self, job: StoredJob) -> Result<Option<Write>, JobError> {
        let name: Arc<str> = job.name.as_str().into();
        let is_held = self.restore.is_some() && restore::id_of(&job.value) == self.restore;
        let found = Entry::new(job, &self.quorum, self.generation, &mut self.backlogs);
        if let (Ok(Some((entry, _))), Some(known)) = (&found, self.jobs.get_mut(&name))
            && known.is_as_recent_as(entry)
        {
            known.generation = self.generation;
            if known.state == State::Queued {
                self.enqueue(&name);
            }
            return Ok(None);
        }
        self.delete(&name);
        let Some((mut entry, mut change)) = found? else {
            return Ok(None);
        };
        let version = entry.version(&name);
        if is_held && entry.state != State::Finishing {
            entry.state = State::Held;
            change = None;
        } else if entry.state == State::Queued {
            self.queue.insert((entry.due, version.clone()));
        }
        self.jobs.insert(name, Box::new(entry));
        Ok(change.map(|change| Write { version, change }))
    }

    /// Restores the wait before the retry of a job that was just passed to [`Engine::put`].
    pub(crate) fn delay_retry(&mut self, name: &str, until: Timestamp) {
        let entry = self.jobs.get_mut(name);
        let is_early = |entry: &Entry| entry.attempts() > 0 && entry.due < until;
        if let Some(entry) = entry.filter(|entry| entry.state == State::Queued && is_early(entry)) {
            let version = entry.version(&name.into());
            self.queue.remove(&(entry.due, version.clone()));
            self.queue.insert((until, version));
            entry.due = until;
        }
    }

    /// Returns the state of a job and the time of its next delivery, if the job is in memory.
    pub(crate) fn state(&self, name: &str) -> Option<(State, Timestamp)> {
        self.jobs.get(name).map(|entry| (entry.state, entry.due))
    }

    /// Returns the position of a job in its delivery cycle, if the job is in memory.
    pub(crate) fn snapshot(&self, name: &str) -> Option<Snapshot> {
        self.jobs.get(name).map(|entry| Snapshot::of(entry))
    }

    /// Returns the prefix of `name` that identifies the app or actor type, if the job is in memory.
    pub(crate) fn consumer<'n>(&self, name: &'n str) -> Option<&'n str> {
        self.jobs.get(name).map(|entry| entry.consumer(name))
    }

    /// Removes a job that was deleted or evicted.
    pub fn delete(&mut self, name: &str) {
        let Some((name, entry)) = self.jobs.remove_entry(name) else {
            return;
        };
        match entry.state {
            State::Queued => drop(self.queue.remove(&(entry.due, entry.version(&name)))),
            State::Staged => {
                self.staged.remove(&name);
                self.backlogs.remove(&entry.app);
            }
            _ => {}
        }
        self.removed.push(name);
    }

    /// Returns the names of the jobs that were deleted, replaced or evicted since the last call.
    pub(crate) fn take_removed(&mut self) -> Vec<Arc<str>> {
        std::mem::take(&mut self.removed)
    }

    /// Returns the next due job, if any, and marks it as in flight. Pass each trigger exactly once
    /// to either [`Engine::resolve`] or [`Engine::abandon`].
    pub fn next_due(&mut self, now: Timestamp) -> Option<Trigger> {
        self.deadline().filter(|due| *due <= now)?;
        let (_, version) = self.queue.pop_first()?;
        let entry = self.jobs.get_mut(&version.name)?;
        self.deliveries += 1;
        entry.state = State::InFlight(self.deliveries);
        self.backlogs.add(&entry.app);
        Some(entry.trigger(version, self.deliveries))
    }

    /// Returns the time at which the next job is due, or `None` if the engine is stopped or no job
    /// is queued.
    pub fn deadline(&self) -> Option<Timestamp> {
        if self.is_stopped() {
            return None;
        }
        self.queue.first().map(|(due, _)| *due)
    }

    /// Returns true if a trigger from [`Engine::next_due`] may still be sent: the job has not
    /// changed, and no other replica can own it.
    pub fn is_deliverable(&self, trigger: &Trigger) -> bool {
        let entry = self.jobs.get(&trigger.version.name);
        let entry = entry.filter(|entry| entry.generation == self.generation);
        !self.is_stopped() && entry.is_some_and(|entry| entry.has_delivered(trigger))
    }

    /// Returns true if the job still waits for the outcome of this trigger.
    pub(crate) fn is_in_flight(&self, trigger: &Trigger) -> bool {
        let entry = self.jobs.get(&trigger.version.name);
        entry.is_some_and(|entry| entry.has_delivered(trigger))
    }

    /// Records the outcome of a delivery. Returns the write that stores the outcome, if a write is
    /// needed.
    ///
    /// An undeliverable job waits until [`Engine::release`] is called. The outcome of an obsolete
    /// delivery is ignored.
    pub fn resolve(
        &mut self,
        now: Timestamp,
        trigger: &Trigger,
        outcome: Outcome,
    ) -> Option<Write> {
        self.backlogs.complete(&trigger.app, now);
        let entry = self.jobs.get_mut(&trigger.version.name);
        let entry = entry.filter(|entry| entry.has_delivered(trigger))?;
        let is_excused = self.excuses.covers(now, trigger);
        let change = entry.resolve(now, outcome, is_excused);
        if entry.state == State::Staged {
            self.staged.insert(trigger.version.name.clone());
            self.backlogs.add(&entry.app);
        }
        change.map(|change| Write {
            version: trigger.version.clone(),
            change,
        })
    }

    /// Records that an obsolete trigger was dropped before it was sent.
    pub fn abandon(&mut self, trigger: &Trigger) {
        self.backlogs.remove(&trigger.app);
    }

    /// Records the result of `write`. Returns a new write if `write` conflicted with a concurrent
    /// change and is still needed.
    ///
    /// The result is ignored unless the job is waiting for exactly this write.
    pub fn written(&mut self, write: Write, result: WriteResult) -> Option<Write> {
        let entry = self.jobs.get_mut(&write.version.name);
        let entry = entry.filter(|entry| entry.is_waiting_for(&write))?;
        let version = write.version;
        let change = match (write.change, result) {
            // If there is a new version of the job, it arrives through `put`.
            (Change::Finish, _) | (_, WriteResult::JobModified) => {
                // A page of the current load can still contain this version. The entry keeps that
                // copy from firing again.
                if entry.generation == self.generation {
                    self.delete(&version.name);
                }
                return None;
            }
            (_, WriteResult::Applied { revision }) => {
                entry.counter_revision = revision;
                None
            }
            (_, WriteResult::CounterModified(stored)) => entry.reconcile(stored.as_ref()),
        };
        if change.is_none() {
            self.enqueue(&version.name);
        }
        change.map(|change| Write { version, change })
    }

    /// Queues the jobs of `consumer` (an app or actor type) that were waiting for a stream. Call
    /// this when a stream accepts those jobs.
    pub fn release(&mut self, consumer: &str) {
        let from = (Bound::Included(consumer), Bound::Unbounded);
        let staged = self.staged.range::<str, _>(from);
        let released = staged.take_while(|name| name.starts_with(consumer));
        for name in released.cloned().collect::<Vec<_>>() {
            self.staged.remove(&name);
            self.enqueue(&name);
        }
    }

    /// Returns this replica's share of an app's backlog. Returns `None` until all jobs are loaded.
    /// Due jobs count only after [`Engine::next_due`] has returned them, so the result is also
    /// `None` while one is still queued.
    pub fn backlog(&self, app: &NamespacedName, now: Timestamp) -> Option<Share> {
        let is_counted = self.is_loaded() && self.deadline().is_none_or(|due| due > now);
        is_counted.then(|| self.backlogs.share(app, self.quorum.partition, now))
    }

    /// Frees the memory of apps that no longer have jobs.
    pub fn sweep(&mut self, now: Timestamp) {
        self.backlogs.sweep(now);
        self.excuses.sweep(now);
    }

    /// Returns a summary of the jobs of each app and actor type, keyed by
    /// [`crate::name::consumer`].
    pub fn summaries(&self, now: Timestamp) -> BTreeMap<&str, Summary> {
        summary::summaries(self.entries(), now)
    }

    /// Returns the `limit` jobs that are due first among those that match a namespace and a text,
    /// and the number of further matching jobs.
    pub fn earliest(
        &self,
        search: (&str, &str),
        limit: usize,
        now: Timestamp,
    ) -> (Vec<JobStatus<'_>>, usize) {
        summary::earliest(self.entries(), search, limit, now)
    }

    fn entries(&self) -> impl Iterator<Item = (&str, &Entry)> {
        self.jobs.iter().map(|(name, entry)| (&**name, &**entry))
    }

    fn enqueue(&mut self, name: &Arc<str>) {
        if let Some(entry) = self.jobs.get_mut(name) {
            if entry.state == State::Staged {
                self.backlogs.remove(&entry.app);
            }
            entry.state = State::Queued;
            if entry.generation == self.generation {
                self.queue.insert((entry.due, entry.version(name)));
            }
        }
    }
}
