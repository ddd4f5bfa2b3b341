//! The record of everything that clients and observers saw during a run.

use std::{
    fs::File,
    io::{BufWriter, Write},
    path::Path,
    sync::Arc,
    time::Duration,
};

use anyhow::{Context, Result};
use jiff::Timestamp;
use parking_lot::Mutex;

use crate::node::Node;

/// An observation and its time, measured from the start of the run.
pub type Entry = (Duration, Event);

/// An event that a client or an observer recorded.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "each variant describes its fields")]
pub enum Event {
    /// An app is about to request a new job from its sidecar.
    Requested { job: String, ticks: Ticks },
    /// The sidecar confirmed that the job is stored.
    Acknowledged { job: String },
    /// The request for a job failed or timed out. The job may still be stored.
    Refused { job: String },
    /// A sidecar delivered a job or a reminder to its app.
    Delivered { job: String, sidecar: Node },
    /// The store wrote a job's count of completed runs. A later write has a higher revision.
    Counted {
        job: String,
        revision: i64,
        count: u64,
    },
    /// A read of the stored counters failed, which is expected during a fault.
    CountersUnreadable { reason: String },
    /// A sidecar called an actor in its app. The call activates the actor if necessary.
    Called { actor: String, sidecar: Node },
    /// A sidecar deactivated an actor in its app.
    Deactivated { actor: String, sidecar: Node },
    /// An actor call through this sidecar returned.
    CallReturned { sidecar: Node, succeeded: bool },
    /// A process exited or was killed. A sidecar's exit also terminates its actors.
    Exited { node: Node },
    /// The lease in PostgreSQL has this epoch, which changes with each term of a leader.
    Term { epoch: u64 },
    /// A fault started.
    Injected { fault: String, impact: Impact },
    /// The fault was removed.
    Healed,
    /// Every node works again after a fault.
    Recovered,
    /// The testbed did not recover within the deadline.
    NotRecovered { reason: String },
    /// The workload stopped. Repeating jobs do not have to be delivered after this time.
    Stopped,
}

/// What apps may notice of a fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Impact {
    /// The services may stop until the fault is removed.
    Outage,
    /// A majority of each service is healthy. Calls may fail, and jobs may be late or repeated, but
    /// not for long.
    Degraded,
    /// No call may fail, and only the exempt job may be late or repeated.
    Harmless {
        /// The job that the fault is allowed to affect.
        exempt_job: Option<String>,
    },
}

/// The due times of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ticks {
    /// The job's first due time, measured from the start of the test run.
    pub first: Duration,
    /// The non-zero interval of a repeating job.
    pub period: Option<Duration>,
}

/// A shared list of the events in a test run, sorted by time.
#[derive(Clone, Debug)]
pub struct History {
    /// The start time of the test run. The time is truncated to a whole second, because `@every`
    /// schedules fire on whole seconds.
    origin: Timestamp,
    entries: Arc<Mutex<Vec<Entry>>>,
}

// === impl Ticks ===

impl Ticks {
    /// Returns how many times the job is due at or before `time`.
    pub fn due_by(self, time: Duration) -> u64 {
        let Some(elapsed) = time.checked_sub(self.first) else {
            return 0;
        };
        let periods = |period: Duration| elapsed.as_nanos() / period.as_nanos();
        u64::try_from(self.period.map_or(0, periods) + 1).unwrap_or(u64::MAX)
    }

    /// Returns the next due time of a job that has already fired `count` times. Returns `None` if
    /// the job will not fire again.
    pub fn after(self, count: u64) -> Option<Duration> {
        if count == 0 {
            return Some(self.first);
        }
        Some(self.first + self.period? * u32::try_from(count).ok()?)
    }
}

// === impl History ===

impl History {
    pub(super) fn new() -> Result<Self> {
        Ok(Self {
            origin: Timestamp::from_second(Timestamp::now().as_second())?,
            entries: Arc::default(),
        })
    }

    /// Returns the time since the start of the run, on the clock that the schedulers use.
    pub fn now(&self) -> Duration {
        Timestamp::now().duration_since(self.origin).unsigned_abs()
    }

    /// Converts a time since the start of the run to a wall-clock time.
    pub fn timestamp(&self, time: Duration) -> Timestamp {
        self.origin + time
    }

    /// Records an event that happens now.
    pub fn record(&self, event: Event) {
        self.entries.lock().push((self.now(), event));
    }

    /// Records an event that happened at an earlier wall-clock time.
    pub fn record_at(&self, timestamp: Timestamp, event: Event) {
        let time = timestamp.duration_since(self.origin).unsigned_abs();
        let mut entries = self.entries.lock();
        let position = entries.partition_point(|(other, _)| *other <= time);
        entries.insert(position, (time, event));
    }

    /// Records an event and prints it as a progress message.
    pub fn announce(&self, event: Event) {
        println!("{:7.1} s  {event:?}", self.now().as_secs_f64());
        self.record(event);
    }

    /// Applies a function to the entries recorded so far.
    pub fn read<T>(&self, read: impl FnOnce(&[Entry]) -> T) -> T {
        read(&self.entries.lock())
    }

    /// Writes the history to a file, one entry per line. The file uses wall-clock times, so that it
    /// can be compared with the logs.
    pub(super) fn save(&self, path: &Path) -> Result<()> {
        let file = File::create(path);
        let file = file.with_context(|| format!("failed to create {}", path.display()))?;
        let mut file = BufWriter::new(file);
        for (time, event) in self.entries.lock().iter() {
            let timestamp = self.timestamp(*time);
            let seconds = time.as_secs_f64();
            writeln!(file, "{timestamp:.3} {seconds:.3} {event:?}")?;
        }
        Ok(file.flush()?)
    }
}
