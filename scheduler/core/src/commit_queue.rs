//! Decides which writes share a transaction, and when that transaction is sent.
//!
//! A transaction costs a Raft proposal and an `fsync`, and each further write in it costs little.
//! Writes that arrive while a transaction is in flight therefore wait for it and are then sent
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

/// The most writes per transaction. An external etcd allows 128 operations by default.
pub const MAX_WRITES: usize = 100;
/// The most job writes per transaction. The remainder is reserved for progress.
const MAX_JOBS: usize = 64;
/// The most transactions in flight.
const MAX_TRANSACTIONS: usize = 128;
/// The longest that a write waits for transactions in flight. A slow disk or a lost proposal
/// therefore does not serialize all writes.
const MAX_WAIT: Duration = Duration::from_millis(5);
/// After a transaction with several job writes, the next one waits for as long as that one took,
/// up to this limit. Concurrent clients then form larger groups.
const MAX_PAUSE: Duration = Duration::from_millis(2);
/// A shorter pause is skipped, because timers would round it up.
const MIN_PAUSE: Duration = Duration::from_millis(1);
/// How long the deletion of a finished job waits for another transaction to join. No client waits
/// for it, and in a workflow the next job usually follows within this time.
const FINISH_DELAY: Duration = Duration::from_millis(10);
/// With this many jobs in the store, only jobs that are due at once still share a transaction.
const MAX_STORED_JOBS: usize = 50_000;

/// Returns true if a new job may share its transaction, and therefore its revision, with others.
///
/// A rollback to Dapr must rewrite each job that shares a revision, before Kubernetes has replaced
/// the last replica. The number of such jobs that stay in the store is therefore limited.
pub fn may_share_revision(job: &Job, now: Timestamp, stored_jobs: usize) -> bool {
    let repeats = job
        .spec
        .as_ref()
        .is_some_and(|spec| spec.schedule.is_some());
    let is_due = matches!(job.begin, Some(Begin::DueTime(due)) if from_proto(due) <= now);
    stored_jobs < MAX_STORED_JOBS || (is_due && !repeats)
}

/// The writes of one transaction. No two of them concern the same job.
#[derive(Debug)]
pub struct Group<T> {
    /// Requests to store or delete a job, in the order of their arrival.
    pub jobs: Vec<T>,
    /// Progress of jobs.
    pub progress: Vec<Write>,
    /// Must be passed to [`CommitQueue::complete`] when the transaction has ended.
    pub ticket: Ticket,
}

/// Represents a transaction in flight.
#[derive(Debug)]
#[must_use = "the queue counts the transaction as in flight until the ticket is returned"]
pub struct Ticket {
    has_progress: bool,
    /// When the transaction was sent, if it has several job writes.
    sent_with_several_jobs: Option<Duration>,
}

/// The writes that wait for a transaction. `T` is a request to store or delete a job.
#[derive(Debug)]
pub struct CommitQueue<T> {
    jobs: VecDeque<QueuedJob<T>>,
    job_bytes: usize,
    progress: ProgressQueue,
    /// When the queued progress is due; `None` if there is none.
    progress_due: Option<Duration>,
    paused_until: Duration,
    in_flight: usize,
    /// The number of further transactions with progress that can be in flight.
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
    /// The largest job that can be queued, in bytes. A larger job needs its own transaction.
    pub const MAX_JOB_BYTES: usize = BYTES_PER_LOG_ENTRY / 2;

    /// Creates a queue that keeps at most `progress_slots` transactions with progress in flight.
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

    /// Queues a request that stores `bytes` under a composed job name, or deletes that job.
    pub fn push_job(&mut self, now: Duration, name: Arc<str>, bytes: usize, request: T) {
        self.job_bytes += bytes;
        self.jobs.push_back(QueuedJob {
            name,
            bytes,
            arrived: now,
            request,
        });
    }

    /// Queues the progress of a job.
    pub fn push_progress(&mut self, now: Duration, write: Write) {
        let due = match write.change {
            Change::Finish => now + FINISH_DELAY,
            Change::Count { .. } => now,
        };
        self.progress_due = Some(self.progress_due.map_or(due, |other| other.min(due)));
        self.progress.push(write);
    }

    /// Returns when the next transaction is due, or `None` if that depends on another event.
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

    /// Records that a transaction has ended, successfully or not.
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

    /// Stops at the first job that is already in the group: etcd rejects a transaction that writes
    /// a key twice, and evaluates all conditions before the first write.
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
