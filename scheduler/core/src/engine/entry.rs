//! One version of a job, as the engine keeps it: little more than what is stored.

use std::sync::{Arc, Weak};

use jiff::Timestamp;
use prost::{DecodeError, Message};
use prost_types::Any;

use super::{Change, Write};
use crate::{
    job::{Outcome, Ticks},
    membership::Partition,
    name::{self, NameError},
    record::{Counter, Job, JobMetadata, Spec, partition_id},
    schedule::ScheduleError,
};

/// A job as it was read from the store.
#[derive(Clone, Debug, Default)]
pub struct StoredJob {
    /// The composed name: the key without `dapr/jobs/`.
    pub name: String,
    /// The key's modification revision.
    pub revision: i64,
    /// A [`Job`], encoded.
    pub value: Vec<u8>,
    /// The counter of the same name, if there is one. It may belong to an older version of the job.
    pub counter: Option<StoredCounter>,
}

/// A counter as it was read from the store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoredCounter {
    /// The key's modification revision.
    pub revision: i64,
    /// A [`Counter`], encoded.
    pub value: Vec<u8>,
}

/// An encoded [`Job`]. The bytes are a separate allocation, so a [`Weak`] does not keep them.
#[derive(Debug)]
struct Record(Box<[u8]>);

/// One version of a job. Several jobs may have the same revision, if one transaction wrote them.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Version {
    /// The modification revision of the job's key.
    pub revision: i64,
    /// The composed name.
    pub name: Arc<str>,
}

/// A due job on its way to a stream.
///
/// A trigger does not keep the job's payload in memory after the job is overwritten or deleted.
#[derive(Clone, Debug)]
pub struct Trigger {
    /// The job.
    pub version: Version,
    /// When it was due; a retry is due later than its tick.
    pub due: Timestamp,
    /// Tells it from other deliveries of the same tick.
    delivery: u64,
    consumer: usize,
    size: usize,
    record: Weak<Record>,
}

/// What a stream is sent.
#[derive(Clone, Debug, PartialEq)]
pub struct Delivery {
    /// The plain name.
    pub name: String,
    /// A [`JobMetadata`], as the job was scheduled with.
    pub metadata: Any,
    /// The payload, as the job was scheduled with.
    pub data: Option<Any>,
}

/// Why a stored job can't be fired or listed.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
#[non_exhaustive]
pub enum JobError {
    /// The record or its metadata are not of the expected message.
    #[error("decode the stored job")]
    Decode(#[from] DecodeError),
    /// It is stored under another name than its metadata say.
    #[error(transparent)]
    Name(#[from] NameError),
    /// Its schedule can't be read.
    #[error("read the schedule of the stored job")]
    Schedule(#[from] ScheduleError),
}

/// See the module's text.
#[derive(Debug)]
pub(super) struct Entry {
    pub(super) generation: u32,
    pub(super) state: State,
    /// When the next delivery is due, whatever the state.
    pub(super) due: Timestamp,
    revision: i64,
    counter: Counter,
    /// The last known modification revision of the counter's key; 0 if the key does not exist.
    pub(super) counter_revision: i64,
    /// How much of the name says which streams take the job.
    consumer: usize,
    record: Arc<Record>,
}

/// Where a job is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    Queued,
    Staged,
    Deferred,
    /// With the number of the delivery.
    InFlight(u64),
    Writing,
    Finishing,
}

// === impl Trigger ===

impl Trigger {
    /// What the names of all jobs start with that the same streams take.
    pub fn consumer(&self) -> &str {
        &self.version.name[..self.consumer]
    }

    /// Returns the bytes that count toward the in-flight windows.
    pub(crate) fn size(&self) -> usize {
        self.size
    }

    /// Exempts the payload from the in-flight windows.
    pub(crate) fn exempt_payload(&mut self) {
        self.size = 0;
    }

    /// The named limit of concurrency that the job is under.
    pub(crate) fn concurrency_key(&self) -> Option<String> {
        let key = metadata(&self.spec()?).ok()?.concurrency_key;
        key.filter(|key| !key.is_empty())
    }

    /// Returns the message for the stream. Call this only when the message is about to be sent.
    ///
    /// Returns `None` if the job has been overwritten, deleted or moved to another replica.
    pub fn delivery(&self) -> Option<Delivery> {
        let spec = self.spec()?;
        let name = name::plain(&metadata(&spec).ok()?, &self.version.name).ok()?;
        Some(Delivery {
            name: name.to_owned(),
            metadata: spec.metadata.unwrap_or_default(),
            data: spec.payload,
        })
    }

    /// The engine has validated the record, so this fails only if the job is gone.
    fn spec(&self) -> Option<Spec> {
        Job::decode(&*self.record.upgrade()?.0).ok()?.spec
    }
}

// === impl Entry ===

impl Entry {
    /// A job with its progress, and what has to be written of it before it is queued. `None` if
    /// another replica owns it.
    pub(super) fn new(
        stored: StoredJob,
        partition: Partition,
        generation: u32,
    ) -> Result<Option<(Self, Option<Change>)>, JobError> {
        if !partition.owns(partition_id(&stored.value)?) {
            return Ok(None);
        }
        let job = Job::decode(&*stored.value)?;
        let metadata = metadata(job.spec.as_ref().unwrap_or(&Spec::default()))?;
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
            revision: stored.revision,
            counter,
            counter_revision: stored.counter.map_or(0, |counter| counter.revision),
            consumer: name::consumer(&metadata)?.len(),
            record: Arc::new(Record(stored.value.into())),
        };
        let change = entry.pending_change();
        Ok(Some((entry, change)))
    }

    /// Whether nothing has happened to the job that this replica does not know. Its own progress
    /// may be ahead of what is stored.
    pub(super) fn is_as_recent_as(&self, stored: &Self) -> bool {
        self.revision == stored.revision && progress(&self.counter) >= progress(&stored.counter)
    }

    /// The part of its composed name that says which streams take it.
    pub(super) fn consumer<'n>(&self, name: &'n str) -> &'n str {
        &name[..self.consumer]
    }

    /// Whether a delivery of the current tick has failed.
    pub(super) fn has_failed(&self) -> bool {
        self.counter.attempts > 0
    }

    pub(super) fn version(&self, name: &Arc<str>) -> Version {
        Version {
            revision: self.revision,
            name: name.clone(),
        }
    }

    pub(super) fn is_waiting_for(&self, write: &Write) -> bool {
        self.revision == write.version.revision && self.pending_change() == Some(write.change)
    }

    /// Whether this is what is in flight. The same version may have been delivered before, if
    /// another replica owned it meanwhile.
    pub(super) fn has_delivered(&self, trigger: &Trigger) -> bool {
        self.revision == trigger.version.revision && self.state == State::InFlight(trigger.delivery)
    }

    pub(super) fn trigger(&self, version: Version, delivery: u64) -> Trigger {
        Trigger {
            version,
            due: self.due,
            delivery,
            consumer: self.consumer,
            size: self.record.0.len(),
            record: Arc::downgrade(&self.record),
        }
    }

    /// Counts a delivery; what to write, unless nothing is counted.
    pub(super) fn resolve(&mut self, now: Timestamp, outcome: Outcome) -> Option<Change> {
        let next = match (outcome, self.ticks()) {
            (Outcome::Success, Some(ticks)) => ticks.succeed(&mut self.counter),
            // Counted from the due time, a late job would use all of its retries at once.
            (Outcome::Failed, Some(ticks)) => ticks.fail(&mut self.counter, self.due.max(now)),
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

    /// Keeps the more advanced of this entry's counter and the stored one.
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
            }),
            State::Finishing => Some(Change::Finish),
            _ => None,
        }
    }

    fn ticks(&self) -> Option<Ticks> {
        Ticks::new(&Job::decode(&*self.record.0).ok()?).ok()
    }
}

/// Orders the counters of one version of a job.
fn progress(counter: &Counter) -> (u32, u32) {
    (counter.count, counter.attempts)
}

fn metadata(spec: &Spec) -> Result<JobMetadata, DecodeError> {
    spec.metadata.as_ref().unwrap_or(&Any::default()).to_msg()
}
