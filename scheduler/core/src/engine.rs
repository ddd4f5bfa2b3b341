//! The jobs of one replica: which is due, which waits for a stream, and what is written of them.
//!
//! A job is in one place at a time:
//!
//! ```text
//!            due                    ack                   written
//!   queued ───────► in flight ─────────────► writing ──────────────► queued, or gone
//!     ▲              │  │ ▲
//!     │    no stream │  │ │ the window has room
//!     └──── staged ◄─┘  ▼ │
//!  a stream opens     deferred
//! ```
//!
//! So a job never overlaps with itself, has at most one write under way, and repeats one tick at
//! most if the replica dies. The next tick is queued only when the last one is stored.
//!
//! A counter is written with compare-and-swap. A write that was delayed, for example by a network
//! partition, therefore cannot undo the progress that another replica has stored since.
//!
//! The engine outlives a change of replicas. [`Engine::stop`] ends deliveries, [`Engine::load`]
//! takes the jobs that are owned from now on, and [`Engine::start`] drops those that are no more.
//! What was in flight and is still owned waits for its acknowledgement, where Dapr's scheduler
//! would deliver it again.

mod deferred;
mod entry;
mod summary;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    ops::Bound,
    sync::Arc,
};

use jiff::Timestamp;

pub use self::entry::{Delivery, JobError, StoredCounter, StoredJob, Trigger, Version};
pub use self::summary::{JobState, Summary};
use self::{
    deferred::Deferred,
    entry::{Entry, State},
};
use crate::{job::Outcome, membership::Partition, record::Counter};

/// What must be written to the store, by one transaction. [`Engine::written`] has to follow, or
/// the engine has to be dropped.
#[derive(Clone, Debug, PartialEq)]
pub struct Write {
    /// The job, and the modification revision that guards the transaction.
    pub version: Version,
    /// What to write.
    pub change: Change,
}

/// See [`Write`].
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Change {
    /// Puts the counter, if neither the job nor its counter has been modified.
    Count {
        /// The new counter.
        counter: Counter,
        /// The modification revision that the counter's key must have; 0 if it must not exist.
        replaces: i64,
    },
    /// Deletes the job and its counter, if the job has not been modified.
    Finish,
}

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

/// See the module's text.
#[derive(Debug, Default)]
pub struct Engine {
    partition: Partition,
    phase: Phase,
    /// Raised by each load; what is not put again until the start is dropped then.
    generation: u32,
    deliveries: u64,
    jobs: HashMap<Arc<str>, Entry>,
    /// Queued jobs by the time they are due at.
    queue: BTreeSet<(Timestamp, Version)>,
    /// Jobs that no stream takes.
    staged: BTreeSet<Arc<str>>,
    deferred: Deferred,
}

#[derive(Debug, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Stopped,
    Loading,
    Running,
}

// === impl Engine ===

impl Engine {
    /// Hands over nothing more. To be called as soon as another replica may own the jobs.
    pub fn stop(&mut self) {
        self.phase = Phase::Stopped;
    }

    /// Stops, and begins to load the jobs of this part: [`Engine::put`] has to be called with every
    /// stored job, those of others are ignored, and then [`Engine::start`]. May be begun anew.
    pub fn load(&mut self, partition: Partition) {
        self.phase = Phase::Loading;
        self.partition = partition;
        self.generation = self.generation.wrapping_add(1);
    }

    /// Starts to hand over, when all stored jobs are loaded; ignored if it was stopped meanwhile.
    pub fn start(&mut self) {
        if self.phase != Phase::Loading {
            return;
        }
        let jobs = self.jobs.iter();
        let gone = jobs.filter(|(_, entry)| entry.generation != self.generation);
        for name in gone.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
            self.delete(&name);
        }
        self.phase = Phase::Running;
    }

    /// Takes a job that was loaded, created or changed; its older version is forgotten.
    ///
    /// # Errors
    /// If the record can't be read or does not belong to its key. It is left alone, and its older
    /// version is forgotten.
    pub fn put(&mut self, job: StoredJob) -> Result<Option<Write>, JobError> {
        let name: Arc<str> = job.name.as_str().into();
        let found = Entry::new(job, self.partition, self.generation);
        if let (Ok(Some((entry, _))), Some(known)) = (&found, self.jobs.get_mut(&name))
            && known.is_as_recent_as(entry)
        {
            known.generation = self.generation;
            return Ok(None);
        }
        self.delete(&name);
        let Some((entry, change)) = found? else {
            return Ok(None);
        };
        let version = entry.version(&name);
        if entry.state == State::Queued {
            self.queue.insert((entry.due, version.clone()));
        }
        self.jobs.insert(name, entry);
        Ok(change.map(|change| Write { version, change }))
    }

    /// Forgets a job, whose key is deleted.
    pub fn delete(&mut self, name: &str) {
        if let Some((name, entry)) = self.jobs.remove_entry(name) {
            match entry.state {
                State::Queued => drop(self.queue.remove(&(entry.due, entry.version(&name)))),
                State::Staged => drop(self.staged.remove(&name)),
                State::Deferred => {
                    let job = (entry.due, entry.version(&name));
                    self.deferred.remove(entry.consumer(&name), &job);
                }
                _ => {}
            }
        }
    }

    /// The next job that is due, if there is one.
    pub fn next_due(&mut self, now: Timestamp) -> Option<Trigger> {
        self.deadline().filter(|due| *due <= now)?;
        let (_, version) = self.queue.pop_first()?;
        self.hand_over(version)
    }

    /// Takes back a job that was just handed over, until [`Engine::next_deferred`] returns it.
    pub fn defer(&mut self, trigger: &Trigger) {
        if let Some(entry) = self.jobs.get_mut(&trigger.version.name) {
            entry.state = State::Deferred;
            let job = (entry.due, trigger.version.clone());
            self.deferred.insert(trigger.consumer(), job);
        }
    }

    /// Returns true if any job is deferred.
    pub fn has_deferred(&self) -> bool {
        !self.deferred.is_empty()
    }

    /// Hands over a deferred job of a namespace, for a consumer that `has_room` accepts.
    pub fn next_deferred(
        &mut self,
        now: Timestamp,
        namespace: &str,
        has_room: impl Fn(&str) -> bool,
    ) -> Option<Trigger> {
        loop {
            let (due, version) = self.deferred.pop(namespace, &has_room)?;
            if due <= now {
                return self.hand_over(version);
            }
            // The clock was set back while the job was deferred.
            self.enqueue(&version.name);
        }
    }

    /// Returns true if all jobs are loaded and no other replica can own them.
    pub fn is_running(&self) -> bool {
        self.phase == Phase::Running
    }

    /// When the next job is due.
    pub fn deadline(&self) -> Option<Timestamp> {
        let first = self.queue.first().filter(|_| self.is_running());
        first.map(|(due, _)| *due)
    }

    /// Whether a job that has waited since [`Engine::next_due`] may still be sent: it has not
    /// changed, and no other replica may own it.
    pub fn is_deliverable(&self, trigger: &Trigger) -> bool {
        let entry = self.jobs.get(&trigger.version.name);
        self.is_running() && entry.is_some_and(|entry| entry.has_delivered(trigger))
    }

    /// Ends a delivery. An undeliverable job is staged until [`Engine::release`]. Ignored if the
    /// delivery does not matter any more.
    pub fn resolve(
        &mut self,
        now: Timestamp,
        trigger: &Trigger,
        outcome: Outcome,
    ) -> Option<Write> {
        let entry = self.jobs.get_mut(&trigger.version.name);
        let entry = entry.filter(|entry| entry.has_delivered(trigger))?;
        let change = entry.resolve(now, outcome);
        if entry.state == State::Staged {
            self.staged.insert(trigger.version.name.clone());
        }
        change.map(|change| Write {
            version: trigger.version.clone(),
            change,
        })
    }

    /// Completes a write. Returns another write if the first one lost a race and is still needed.
    ///
    /// The result is ignored unless the job is waiting for exactly this write.
    pub fn written(&mut self, write: Write, result: WriteResult) -> Option<Write> {
        let entry = self.jobs.get_mut(&write.version.name);
        let entry = entry.filter(|entry| entry.is_waiting_for(&write))?;
        let version = write.version;
        let change = match (write.change, result) {
            // A new version of the job arrives by `put`.
            (Change::Finish, _) | (_, WriteResult::JobModified) => {
                self.delete(&version.name);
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

    /// Queues the staged jobs whose names start with this, since there is a stream for them.
    pub fn release(&mut self, consumer: &str) {
        let from = (Bound::Included(consumer), Bound::Unbounded);
        let staged = self.staged.range::<str, _>(from);
        let released = staged.take_while(|name| name.starts_with(consumer));
        for name in released.cloned().collect::<Vec<_>>() {
            self.staged.remove(&name);
            self.enqueue(&name);
        }
    }

    /// Counts all jobs, by [`crate::name::consumer`].
    pub fn summaries(&self, now: Timestamp) -> BTreeMap<&str, Summary> {
        summary::summaries(self.jobs.iter().map(|(name, entry)| (&**name, entry)), now)
    }

    fn hand_over(&mut self, version: Version) -> Option<Trigger> {
        let entry = self.jobs.get_mut(&version.name)?;
        self.deliveries += 1;
        entry.state = State::InFlight(self.deliveries);
        Some(entry.trigger(version, self.deliveries))
    }

    fn enqueue(&mut self, name: &Arc<str>) {
        if let Some(entry) = self.jobs.get_mut(name) {
            entry.state = State::Queued;
            self.queue.insert((entry.due, entry.version(name)));
        }
    }
}
