//! The engine's in-memory state for one version of a job: the stored record and a few small fields.

use std::sync::{Arc, Weak};

use jiff::Timestamp;
use prost::{DecodeError, Message};
use prost_types::Any;

use super::write::{Change, Version, Write};
use crate::{
    backlog::{App, Backlogs},
    job::{Outcome, Ticks},
    name::{self, NameError},
    partition::Quorum,
    record::{Counter, Job, JobMetadata, Spec, partition_id},
    schedule::ScheduleError,
};

/// A job as it was read from the store.
#[derive(Clone, Debug, Default)]
pub struct StoredJob {
    /// The composed name: the key without `dapr/jobs/`.
    pub name: String,
    /// The modification revision of the job's key.
    pub revision: i64,
    /// The encoded [`Job`].
    pub value: Vec<u8>,
    /// The counter that is stored under the job's name, if any. The counter may belong to an older
    /// version of the job.
    pub counter: Option<StoredCounter>,
}

/// A counter as it was read from the store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoredCounter {
    /// The modification revision of the counter's key.
    pub revision: i64,
    /// The encoded [`Counter`].
    pub value: Vec<u8>,
}

/// An encoded [`Job`]. The bytes are a separate allocation, so a [`Weak`] reference does not keep
/// them in memory.
#[derive(Debug)]
struct Record(Box<[u8]>);

/// A due job on its way to a stream.
///
/// A trigger does not keep the job's payload in memory after the job is overwritten or deleted.
#[derive(Clone, Debug)]
pub struct Trigger {
    /// The version of the job that is due.
    pub version: Version,
    /// Time at which the delivery was due. For a retry, this is later than the job's scheduled
    /// time.
    pub due: Timestamp,
    /// The app that has to execute the job.
    pub(super) app: App,
    /// Sequence number that distinguishes this delivery from other deliveries for the same
    /// scheduled time.
    delivery: u64,
    consumer: usize,
    record: Weak<Record>,
}

/// The job data that is sent to a stream.
#[derive(Clone, Debug, PartialEq)]
pub struct Delivery {
    /// The plain name of the job, without namespace and target.
    pub name: String,
    /// The [`JobMetadata`] that the job was scheduled with.
    pub metadata: Any,
    /// The payload that the job was scheduled with.
    pub data: Option<Any>,
}

/// The reason why a stored job cannot be fired or listed.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
#[non_exhaustive]
pub enum JobError {
    /// The record, its metadata or its counter is not the expected protobuf message.
    #[error("failed to decode stored job")]
    Decode(#[from] DecodeError),
    /// The job's metadata has no target or does not match the job's key.
    #[error(transparent)]
    Name(#[from] NameError),
    /// The job's schedule cannot be parsed.
    #[error("failed to parse schedule of stored job")]
    Schedule(#[from] ScheduleError),
}

/// The in-memory state of one version of a job.
#[derive(Debug)]
pub(super) struct Entry {
    pub(super) generation: u32,
    pub(super) state: State,
    /// Time at which the next delivery is due. Valid in every state.
    pub(super) due: Timestamp,
    /// The app that has to execute the job.
    pub(super) app: App,
    revision: i64,
    counter: Counter,
    /// The last known modification revision of the counter's key; 0 if the key does not exist.
    pub(super) counter_revision: i64,
    /// Length of the prefix of the job's composed name, in bytes. This prefix identifies the app or
    /// actor type.
    consumer: usize,
    record: Arc<Record>,
}

/// The position of a job in its delivery cycle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    /// The job belongs to an unfinished restore.
    Held,
    Queued,
    Staged,
    /// The job was handed to the streams and has no outcome yet. Contains the sequence number of
    /// the delivery.
    InFlight(u64),
    Writing,
    Finishing,
}

// === impl Trigger ===

impl Trigger {
    /// Returns the name prefix that identifies the job's app or actor type (its *consumer*). All
    /// jobs with this prefix go to the same streams.
    pub fn consumer(&self) -> &str {
        &self.version.name[..self.consumer]
    }

    /// Returns true if the job has been overwritten, deleted or moved to another replica.
    pub fn is_obsolete(&self) -> bool {
        self.record.strong_count() == 0
    }

    /// Returns the size of the job's record in bytes, or 0 if the job is obsolete.
    pub fn size(&self) -> usize {
        self.record.upgrade().map_or(0, |record| record.0.len())
    }

    /// Returns the job's concurrency key, which selects a named concurrency limit.
    pub(crate) fn concurrency_key(&self) -> Option<String> {
        let key = stored_metadata(&self.spec()?).ok()?.concurrency_key;
        key.filter(|key| !key.is_empty())
    }

    /// Returns the message for the stream. Call this only when the message is about to be sent.
    ///
    /// Returns `None` if the job has been overwritten, deleted or moved to another replica.
    pub fn delivery(&self) -> Option<Delivery> {
        let spec = self.spec()?;
        let name = name::plain(&stored_metadata(&spec).ok()?, &self.version.name).ok()?;
        Some(Delivery {
            name: name.to_owned(),
            metadata: spec.metadata.unwrap_or_default(),
            data: spec.payload,
        })
    }

    /// Decodes the job's spec. Returns `None` only if the job is no longer in memory. Decoding
    /// cannot fail, because the engine has already validated the record.
    fn spec(&self) -> Option<Spec> {
        Job::decode(&*self.record.upgrade()?.0).ok()?.spec
    }
}

// === impl Entry ===

impl Entry {
    /// Creates the entry for a stored job. Also returns any change that must be written before the
    /// job can be queued. Returns `None` if another replica owns the job.
    pub(super) fn new(
        stored: StoredJob,
        quorum: &Quorum,
        generation: u32,
        backlogs: &mut Backlogs,
    ) -> Result<Option<(Self, Option<Change>)>, JobError> {
        if !quorum.owns(&stored.name, partition_id(&stored.value)?) {
            return Ok(None);
        }
        let job = Job::decode(&*stored.value)?;
        let metadata = stored_metadata(job.spec.as_ref().unwrap_or(&Spec::default()))?;
        name::plain(&metadata, &stored.name)?;
        let found = stored.counter.as_ref();
        let found = found
            .map(|found| Counter::decode(&*found.value))
            .transpose()?;
        let current = found.filter(|counter| counter.job_partition_id == job.partition_id);
        let counter = current.unwrap_or(Counter {
            job_partition_id: job.partition_id,
            ..Counter::default()
        });
        let due = Ticks::new(&job)?.next(&counter);
        let state = match due {
            None => State::Finishing,
            Some(_) if found.is_some() && current.is_none() => State::Writing,
            Some(_) => State::Queued,
        };
        let entry = Self {
            generation,
            state,
            due: due.unwrap_or_default(),
            app: backlogs.intern(name::executor(&metadata)),
            revision: stored.revision,
            counter,
            counter_revision: stored.counter.map_or(0, |counter| counter.revision),
            consumer: name::consumer(&metadata)?.len(),
            record: Arc::new(Record(stored.value.into())),
        };
        let change = entry.pending_change();
        Ok(Some((entry, change)))
    }

    /// Returns true if this entry has the same job version as `stored`, and has made at least as
    /// much progress. The local progress may be ahead of the store.
    pub(super) fn is_as_recent_as(&self, stored: &Self) -> bool {
        self.revision == stored.revision && progress(&self.counter) >= progress(&stored.counter)
    }

    /// Returns the prefix of `name` that identifies the app or actor type. `name` must be this
    /// job's composed name.
    pub(super) fn consumer<'n>(&self, name: &'n str) -> &'n str {
        &name[..self.consumer]
    }

    /// Returns the number of failed deliveries for the job's current scheduled time.
    pub(super) fn attempts(&self) -> u32 {
        self.counter.attempts
    }

    pub(super) fn version(&self, name: &Arc<str>) -> Version {
        Version {
            revision: self.revision,
            name: name.clone(),
        }
    }

    pub(super) fn is_waiting_for(&self, write: &Write) -> bool {
        let is_same_change = match (self.state, write.change) {
            (
                State::Writing,
                Change::Count {
                    counter, replaces, ..
                },
            ) => counter == self.counter && replaces == self.counter_revision,
            (State::Finishing, Change::Finish) => true,
            _ => false,
        };
        self.revision == write.version.revision && is_same_change
    }

    /// Returns true if `trigger` is the delivery that is currently in flight.
    ///
    /// Comparing revisions is not enough. The same version can be delivered twice if the job moved
    /// to another replica and back.
    pub(super) fn has_delivered(&self, trigger: &Trigger) -> bool {
        self.revision == trigger.version.revision && self.state == State::InFlight(trigger.delivery)
    }

    pub(super) fn trigger(&self, version: Version, delivery: u64) -> Trigger {
        Trigger {
            version,
            due: self.due,
            app: Arc::clone(&self.app),
            delivery,
            consumer: self.consumer,
            record: Arc::downgrade(&self.record),
        }
    }

    /// Records the outcome of a delivery. Returns the change to write, or `None` if the job must
    /// wait for a stream.
    pub(super) fn resolve(
        &mut self,
        now: Timestamp,
        outcome: Outcome,
        is_excused: bool,
    ) -> Option<Change> {
        let next = match (outcome, self.ticks()) {
            (Outcome::Success, Some(ticks)) => ticks.succeed(&mut self.counter),
            // If the interval started at the due time, a late job would use all of its retries back
            // to back.
            (Outcome::Failed, Some(ticks)) => {
                ticks.fail(&mut self.counter, self.due.max(now), is_excused)
            }
            (Outcome::Undeliverable, _) | (_, None) => {
                self.state = State::Staged;
                return None;
            }
        };
        match next {
            Some(due) => (self.state, self.due) = (State::Writing, due),
            None => self.state = State::Finishing,
        }
        self.pending_change()
    }

    /// Compares this entry's counter with the stored counter, and keeps the one that has made more
    /// progress.
    ///
    /// Returns the change to write, or `None` if the job can be queued.
    pub(super) fn reconcile(&mut self, stored: Option<&StoredCounter>) -> Option<Change> {
        self.counter_revision = stored.map_or(0, |stored| stored.revision);
        let stored = stored.and_then(|stored| Counter::decode(&*stored.value).ok());
        let stored = stored.filter(|stored| {
            stored.job_partition_id == self.counter.job_partition_id
                && progress(stored) >= progress(&self.counter)
        });
        let Some(stored) = stored else {
            return self.pending_change();
        };
        // An equal counter is usually this entry's own write, whose response was lost.
        if stored == self.counter {
            return None;
        }
        self.counter = stored;
        if let Some(due) = self.ticks().and_then(|ticks| ticks.next(&stored)) {
            self.due = due;
            return None;
        }
        self.state = State::Finishing;
        self.pending_change()
    }

    fn pending_change(&self) -> Option<Change> {
        match self.state {
            State::Writing => Some(Change::Count {
                counter: self.counter,
                replaces: self.counter_revision,
                due: self.due,
            }),
            State::Finishing => Some(Change::Finish),
            _ => None,
        }
    }

    fn ticks(&self) -> Option<Ticks> {
        Ticks::new(&Job::decode(&*self.record.0).ok()?).ok()
    }
}

/// Returns a sort key for comparing the progress of counters. The counters must belong to the same
/// version of a job.
fn progress(counter: &Counter) -> (u32, u32) {
    (counter.count, counter.attempts)
}

pub(crate) fn stored_metadata(spec: &Spec) -> Result<JobMetadata, DecodeError> {
    spec.metadata.as_ref().unwrap_or(&Any::default()).to_msg()
}
