//! One version of a job, as the engine keeps it: little more than what is stored.

use std::sync::Arc;

use jiff::Timestamp;
use prost::{DecodeError, Message};
use prost_types::Any;

use super::Change;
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
    /// The [`Counter`] of the same name, if there is one, encoded. It may belong to an older
    /// version of the job.
    pub counter: Option<Vec<u8>>,
}

/// One version of a job. Several jobs may have the same revision, if one transaction wrote them.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Version {
    /// The modification revision of the job's key.
    pub revision: i64,
    /// The composed name.
    pub name: Arc<str>,
}

/// A due job on its way to a stream. Cheap to keep: it shares the stored record.
#[derive(Clone, Debug)]
pub struct Trigger {
    /// The job.
    pub version: Version,
    /// When it was due; a retry is due later than its tick.
    pub due: Timestamp,
    /// Tells it from other deliveries of the same tick.
    delivery: u64,
    consumer: usize,
    value: Arc<[u8]>,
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
    /// How much of the name says which streams take the job.
    consumer: usize,
    value: Arc<[u8]>,
}

/// Where a job is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    Queued,
    Staged,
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

    /// The named limit of concurrency that the job is under.
    pub(crate) fn concurrency_key(&self) -> Option<String> {
        let spec = Job::decode(&*self.value).ok()?.spec?;
        let key = metadata(&spec).ok()?.concurrency_key;
        key.filter(|key| !key.is_empty())
    }

    /// Reads the record; to be called only when the message is about to be sent, since many may
    /// wait for a slow stream.
    ///
    /// # Errors
    /// None that [`super::Engine::put`] has not returned before.
    pub fn delivery(&self) -> Result<Delivery, JobError> {
        let spec = Job::decode(&*self.value)?.spec.unwrap_or_default();
        let metadata = metadata(&spec)?;
        Ok(Delivery {
            name: name::plain(&metadata, &self.version.name)?.to_owned(),
            metadata: spec.metadata.unwrap_or_default(),
            data: spec.payload,
        })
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
        let found = stored.counter.as_deref().map(Counter::decode).transpose()?;
        let current = found.filter(|counter| counter.job_partition_id == job.partition_id);
        let counter = current.unwrap_or(Counter {
            job_partition_id: job.partition_id,
            ..Counter::default()
        });
        let due = Ticks::new(&job)?.next(&counter);
        let (state, change) = match due {
            None => (State::Finishing, Some(Change::Finish)),
            Some(_) if found.is_some() && current.is_none() => {
                (State::Writing, Some(Change::Count(counter)))
            }
            Some(_) => (State::Queued, None),
        };
        let entry = Self {
            generation,
            state,
            due: due.unwrap_or_default(),
            revision: stored.revision,
            counter,
            consumer: name::consumer(&metadata)?.len(),
            value: stored.value.into(),
        };
        Ok(Some((entry, change)))
    }

    /// Whether nothing has happened to the job that this replica does not know. Its own progress
    /// may be ahead of what is stored.
    pub(super) fn is_as_recent_as(&self, stored: &Self) -> bool {
        let progress = |entry: &Self| (entry.counter.count, entry.counter.attempts);
        self.revision == stored.revision && progress(self) >= progress(stored)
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

    pub(super) fn is(&self, version: &Version, state: State) -> bool {
        self.revision == version.revision && self.state == state
    }

    /// Whether this is what is in flight. The same version may have been delivered before, if
    /// another replica owned it meanwhile.
    pub(super) fn has_delivered(&self, trigger: &Trigger) -> bool {
        self.is(&trigger.version, State::InFlight(trigger.delivery))
    }

    pub(super) fn trigger(&self, version: Version, delivery: u64) -> Trigger {
        Trigger {
            version,
            due: self.due,
            delivery,
            consumer: self.consumer,
            value: self.value.clone(),
        }
    }

    /// Counts a delivery; what to write, unless nothing is counted.
    pub(super) fn resolve(&mut self, outcome: Outcome) -> Option<Change> {
        let ticks = Job::decode(&*self.value)
            .ok()
            .and_then(|job| Ticks::new(&job).ok());
        let next = match (outcome, ticks) {
            (Outcome::Success, Some(ticks)) => ticks.succeed(&mut self.counter),
            (Outcome::Failed, Some(ticks)) => ticks.fail(&mut self.counter, self.due),
            (Outcome::Undeliverable, _) | (_, None) => {
                self.state = State::Staged;
                return None;
            }
        };
        let Some(due) = next else {
            self.state = State::Finishing;
            return Some(Change::Finish);
        };
        (self.state, self.due) = (State::Writing, due);
        Some(Change::Count(self.counter))
    }
}

fn metadata(spec: &Spec) -> Result<JobMetadata, DecodeError> {
    spec.metadata.as_ref().unwrap_or(&Any::default()).to_msg()
}
