//! Decides which writes share a transaction, and when that transaction is sent.
//!
//! Each transaction costs a Raft proposal and an `fsync`, but adding a write to a transaction costs
//! little. Writes that arrive while a transaction is in flight therefore wait, and are then sent
//! together. A write on an idle replica does not wait.
//!
//! All times are durations since an arbitrary start of a monotonic clock.

use std::{
    collections::{HashSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use jiff::Timestamp;

use crate::{
    Write,
    engine::Change,
    maintenance::BYTES_PER_LOG_ENTRY,
    progress_queue::ProgressQueue,
    record::{Begin, Job, from_proto},
};

/// Maximum number of writes per transaction. An external etcd allows 128 operations by default.
pub const MAX_WRITES: usize = 100;
/// Maximum number of job writes per transaction. The rest of [`MAX_WRITES`] is reserved for writes
/// that record job progress.
const MAX_JOBS: usize = 64;
/// Maximum number of transactions in flight.
const MAX_TRANSACTIONS: usize = 128;
/// Maximum time that a write waits for the transactions in flight. The limit prevents a slow disk
/// or a lost Raft proposal from serializing all writes.
const MAX_WAIT: Duration = Duration::from_millis(5);
/// Maximum pause before the next transaction, after a transaction with several job writes has
/// completed. Up to this limit, the pause is as long as the completed transaction took. The pause
/// lets more writes from concurrent clients join the next transaction.
const MAX_PAUSE: Duration = Duration::from_millis(2);
/// Minimum pause between transactions. A shorter pause is skipped, because timers would round it
/// up.
const MIN_PAUSE: Duration = Duration::from_millis(1);
/// How long the deletion of a finished job is delayed, so that it can share a transaction with
/// other writes. No client waits for the deletion. In a workflow, the next job usually follows
/// within this time.
const FINISH_DELAY: Duration = Duration::from_millis(10);
/// Number of stored jobs at which the sharing of transactions is restricted. From this number on, a
/// new job may share a transaction only if the job fires once and is already due.
const MAX_STORED_JOBS: usize = 50_000;

/// Returns true if a new job may share its transaction, and therefore its revision, with others.
///
/// This function limits how many stored jobs share a revision. During a rollback to Dapr, each of
/// these jobs must be rewritten before Kubernetes has replaced the last replica.
pub fn may_share_revision(job: &Job, now: Timestamp, stored_jobs: usize) -> bool {
    let repeats = job
        .spec
        .as_ref()
        .is_some_and(|spec| spec.schedule.is_some());
    let is_due = matches!(job.begin, Some(Begin::DueTime(due)) if from_proto(due) <= now);
    stored_jobs < MAX_STORED_JOBS || (is_due && !repeats)
}

/// The writes of one transaction, with at most one write per job.
#[derive(Debug)]
pub struct Group<T> {
    /// Requests to store or delete a job, in the order of their arrival.
    pub jobs: Vec<T>,
    /// Writes that record the progress of jobs.
    pub progress: Vec<Write>,
    /// The ticket to pass to [`CommitQueue::complete`] when the transaction has completed.
    pub ticket: Ticket,
}

/// Represents a transaction in flight.
#[derive(Debug)]
#[must_use = "the queue counts the transaction as in flight until the ticket is returned"]
pub struct Ticket {
    has_progress: bool,
    /// Time at which the transaction was sent, or `None` if it has fewer than two job writes.
    sent_with_several_jobs: Option<Duration>,
}

/// The writes that wait for a transaction. `T` is a request to store or delete a job.
#[derive(Debug)]
pub struct CommitQueue<T> {
    jobs: VecDeque<QueuedJob<T>>,
    job_bytes: usize,
    progress: ProgressQueue,
    /// Time at which the queued progress writes are due, or `None` if there are none.
    progress_due: Option<Duration>,
    paused_until: Duration,
    in_flight: usize,
    /// Number of free slots for transactions that store job progress. Each such transaction
    /// occupies a slot while it is in flight.
    progress_slots: usize,
}

#[derive(Debug)]
struct QueuedJob<T> {
    name: Arc<str>,
    bytes: usize,
    arrived: Duration,
    request: T,
}

// === impl CommitQueue ===

impl<T> CommitQueue<T> {
    /// Maximum size of a queued job, in bytes. A larger job needs its own transaction.
    pub const MAX_JOB_BYTES: usize = BYTES_PER_LOG_ENTRY / 2;

    /// Creates a queue. At most `progress_slots` transactions with progress writes may be in flight
    /// at once.
    pub fn new(progress_slots: usize) -> Self {
        Self {
            jobs: VecDeque::new(),
            job_bytes: 0,
            progress: ProgressQueue::default(),
            progress_due: None,
            paused_until: Duration::ZERO,
            in_flight: 0,
            progress_slots,
        }
    }

    /// Returns how many more job writes the queue accepts.
    pub fn room(&self) -> usize {
        MAX_JOBS.saturating_sub(self.jobs.len())
    }

    /// Queues a request to store or delete a job. `name` is the job's composed name, and `bytes` is
    /// the size of the write.
    pub fn push_job(&mut self, now: Duration, name: Arc<str>, bytes: usize, request: T) {
        self.job_bytes += bytes;
        self.jobs.push_back(QueuedJob {
            name,
            bytes,
            arrived: now,
            request,
        });
    }

    /// Queues a write that records the progress of a job.
    pub fn push_progress(&mut self, now: Duration, write: Write) {
        let due = match write.change {
            Change::Finish => now + FINISH_DELAY,
            Change::Count { .. } => now,
        };
        self.progress_due = Some(self.progress_due.map_or(due, |other| other.min(due)));
        self.progress.push(write);
    }

    /// Returns when the next transaction is due, or `None` if the queue must first wait for another
    /// event.
    pub fn deadline(&self) -> Option<Duration> {
        if self.in_flight >= MAX_TRANSACTIONS {
            return None;
        }
        if self.has_full_group() {
            return Some(Duration::ZERO);
        }
        let jobs = self.jobs.front().map(|oldest| oldest.arrived);
        let progress = self.progress_due.filter(|_| self.progress_slots > 0);
        let due = jobs.into_iter().chain(progress).min()?;
        if self.in_flight > 0 {
            return Some(due + MAX_WAIT);
        }
        Some(due.max(self.paused_until))
    }

    /// Returns the next transaction if it is due.
    pub fn pop(&mut self, now: Duration) -> Option<Group<T>> {
        self.deadline().filter(|deadline| *deadline <= now)?;
        let progress = self.take_progress();
        let jobs = self.take_jobs(&progress);
        let has_progress = !progress.is_empty();
        self.progress_slots -= usize::from(has_progress);
        self.in_flight += 1;
        let ticket = Ticket {
            has_progress,
            sent_with_several_jobs: (jobs.len() > 1).then_some(now),
        };
        Some(Group {
            jobs,
            progress,
            ticket,
        })
    }

    /// Records that a transaction has completed, successfully or not.
    #[expect(clippy::needless_pass_by_value, reason = "a ticket is used once")]
    pub fn complete(&mut self, now: Duration, ticket: Ticket) {
        let duration = ticket
            .sent_with_several_jobs
            .map(|sent| now.saturating_sub(sent));
        let pause = duration.filter(|duration| *duration >= MIN_PAUSE);
        self.paused_until = now + pause.unwrap_or_default().min(MAX_PAUSE);
        self.progress_slots += usize::from(ticket.has_progress);
        self.in_flight -= 1;
    }

    fn has_full_group(&self) -> bool {
        self.room() == 0
            || self.job_bytes >= BYTES_PER_LOG_ENTRY
            || (self.progress_slots > 0 && self.progress.len() >= MAX_WRITES)
    }

    fn take_progress(&mut self) -> Vec<Write> {
        if self.progress_slots == 0 {
            return Vec::new();
        }
        let reserved = self.jobs.len().min(MAX_JOBS);
        let progress = self.progress.batch(MAX_WRITES - reserved);
        if self.progress.len() == 0 {
            self.progress_due = None;
        }
        progress
    }

    /// Removes and returns the job writes for the next transaction.
    ///
    /// Stops at the first job that the transaction already writes. etcd rejects a transaction that
    /// writes a key twice. etcd also evaluates all conditions before the first write.
    fn take_jobs(&mut self, progress: &[Write]) -> Vec<T> {
        if self.jobs.is_empty() {
            return Vec::new();
        }
        let names = progress.iter().map(|write| Arc::clone(&write.version.name));
        let (mut names, mut jobs, mut bytes) = (names.collect::<HashSet<_>>(), Vec::new(), 0);
        while jobs.len() < MAX_JOBS
            && let Some(job) = self.jobs.pop_front_if(|job| {
                let fits = jobs.is_empty() || bytes + job.bytes <= BYTES_PER_LOG_ENTRY;
                fits && names.insert(Arc::clone(&job.name))
            })
        {
            bytes += job.bytes;
            jobs.push(job.request);
        }
        self.job_bytes -= bytes;
        jobs
    }
}

#[cfg(test)]
mod tests;
