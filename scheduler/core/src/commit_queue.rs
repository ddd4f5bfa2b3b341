//! Decides which progress writes share a transaction, and when that transaction is sent.
//!
//! Each transaction costs a Raft proposal and an `fsync`, but adding a write to a transaction costs
//! little. Only counters and deletions share a transaction. A job is always stored by itself,
//! because Dapr's scheduler identifies a job by its revision (docs/adr/0018).
//!
//! All times are durations since an arbitrary start of a monotonic clock.

use std::{collections::VecDeque, time::Duration};

use crate::{Write, engine::Change, progress_queue::ProgressQueue};

/// Maximum number of writes per transaction. Some stores allow only 128 operations.
pub const MAX_WRITES: usize = 100;
/// How long the deletion of a finished job is delayed, so that it can share a transaction with
/// other writes. No client waits for the deletion.
pub const FINISH_DELAY: Duration = Duration::from_millis(10);
/// Maximum time that a write waits for the transactions in flight. The limit prevents a slow disk
/// or a lost Raft proposal from serializing all writes.
const MAX_WAIT: Duration = Duration::from_millis(5);
/// After a retry that has stored nothing, the next one waits for this multiple of its duration. Jobs
/// that stay locked then take at most a tenth of the store's time.
const RETRY_PAUSE_FACTOR: u32 = 10;
/// Minimum and maximum of that wait.
const RETRY_PAUSES: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(30)];

/// The progress writes that wait for a transaction.
#[derive(Debug)]
pub struct CommitQueue {
    writes: ProgressQueue,
    /// Time at which the queued writes are due, or `None` if there are none.
    due: Option<Duration>,
    in_flight: usize,
    max_in_flight: usize,
}

/// The writes that the store has refused one by one, for example because their jobs are locked. They
/// are retried in their own transactions, one at a time, so that they delay no other job.
#[derive(Debug, Default)]
pub struct RetryQueue {
    writes: VecDeque<Write>,
    /// The earliest time of the next retry.
    due: Duration,
    /// The start and the size of the retry that is in flight.
    in_flight: Option<(Duration, usize)>,
}

// === impl CommitQueue ===

impl CommitQueue {
    /// Creates a queue that allows `max_in_flight` concurrent transactions.
    pub fn new(max_in_flight: usize) -> Self {
        Self {
            writes: ProgressQueue::default(),
            due: None,
            in_flight: 0,
            max_in_flight,
        }
    }

    /// Queues a write that records the progress of a job.
    pub fn push(&mut self, now: Duration, write: Write) {
        let due = match write.change {
            Change::Finish => now + FINISH_DELAY,
            Change::Count { .. } => now,
        };
        self.due = Some(self.due.map_or(due, |other| other.min(due)));
        self.writes.push(write);
    }

    /// Returns when the next transaction is due, or `None` if the queue must first wait for another
    /// event.
    pub fn deadline(&self) -> Option<Duration> {
        if self.in_flight >= self.max_in_flight {
            return None;
        }
        let due = self.due?;
        Some(if self.writes.len() >= MAX_WRITES {
            Duration::ZERO
        } else if self.in_flight > 0 {
            due + MAX_WAIT
        } else {
            due
        })
    }

    /// Returns the writes of the next transaction if it is due, with at most one write per job. The
    /// caller must call [`Self::complete`] when the transaction has completed.
    pub fn pop(&mut self, now: Duration) -> Option<Vec<Write>> {
        self.deadline().filter(|deadline| *deadline <= now)?;
        let writes = self.writes.batch(MAX_WRITES);
        if self.writes.len() == 0 {
            self.due = None;
        }
        self.in_flight += 1;
        Some(writes)
    }

    /// Records that a transaction has completed.
    pub fn complete(&mut self) {
        self.in_flight = self.in_flight.saturating_sub(1);
    }
}

// === impl RetryQueue ===

impl RetryQueue {
    /// Queues writes that were refused for the first time. They are retried first, because most
    /// causes are brief.
    pub fn push(&mut self, writes: Vec<Write>) {
        for write in writes {
            self.writes.push_front(write);
        }
    }

    /// Returns when the next retry is due, or `None` if there is none or one is in flight.
    pub fn deadline(&self) -> Option<Duration> {
        (self.in_flight.is_none() && !self.writes.is_empty()).then_some(self.due)
    }

    /// Returns the writes of the next retry if it is due, with at most one write per job. The caller
    /// must call [`Self::complete`] when the retry has completed.
    pub fn pop(&mut self, now: Duration) -> Option<Vec<Write>> {
        self.deadline().filter(|deadline| *deadline <= now)?;
        let mut batch = Vec::<Write>::new();
        while batch.len() < MAX_WRITES
            && let Some(next) = self.writes.front()
            && !batch
                .iter()
                .any(|write| write.version.name == next.version.name)
        {
            batch.extend(self.writes.pop_front());
        }
        self.in_flight = Some((now, batch.len()));
        Some(batch)
    }

    /// Records that a retry has completed, and queues the writes that were refused again.
    pub fn complete(&mut self, now: Duration, refused: Vec<Write>) {
        if let Some((started, size)) = self.in_flight.take()
            && refused.len() == size
        {
            let pause = now.saturating_sub(started) * RETRY_PAUSE_FACTOR;
            self.due = now + pause.clamp(RETRY_PAUSES[0], RETRY_PAUSES[1]);
        }
        self.writes.extend(refused);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Version, record::Counter};

    const START: Duration = Duration::from_secs(1);

    fn write(job: usize, change: Change) -> Write {
        let name = format!("app||shop||app||{job}").into();
        let version = Version { revision: 1, name };
        Write { version, change }
    }

    fn count(job: usize) -> Write {
        let change = Change::Count {
            counter: Counter::default(),
            replaces: 0,
            due: jiff::Timestamp::UNIX_EPOCH,
        };
        write(job, change)
    }

    /// Returns a queue with one of two possible transactions in flight.
    fn busy_queue() -> CommitQueue {
        let mut queue = CommitQueue::new(2);
        queue.push(START, count(0));
        assert_eq!(queue.pop(START).unwrap(), [count(0)]);
        queue
    }

    #[test]
    fn writes_that_arrive_during_a_transaction_share_the_next_one() {
        let mut queue = busy_queue();
        queue.push(START, count(1));
        queue.push(START, count(2));
        assert!(queue.pop(START).is_none());
        queue.complete();
        assert_eq!(queue.pop(START).unwrap(), [count(1), count(2)]);
    }

    #[test]
    fn a_transaction_that_hangs_delays_other_writes_only_briefly() {
        let mut queue = busy_queue();
        queue.push(START, count(1));
        assert_eq!(queue.deadline(), Some(START + MAX_WAIT));
    }

    #[test]
    fn a_full_transaction_waits_only_for_a_free_slot() {
        let mut queue = busy_queue();
        (1..1000).for_each(|job| queue.push(START, count(job)));
        assert_eq!(queue.pop(START).unwrap().len(), MAX_WRITES);
        assert_eq!(queue.deadline(), None);
    }

    #[test]
    fn refused_writes_take_turns_and_pause_only_while_none_is_stored() {
        let mut queue = RetryQueue::default();
        queue.push((0..150).map(count).collect());
        let first = queue.pop(START).unwrap();
        assert_eq!(first.len(), MAX_WRITES);
        assert_eq!(queue.pop(START), None);
        queue.complete(2 * START, first);
        assert_eq!(queue.deadline(), Some(12 * START));

        let mut second = queue.pop(12 * START).unwrap();
        assert!(second.contains(&count(0)));
        second.pop();
        queue.complete(13 * START, second);
        assert!(queue.pop(13 * START).is_some());
    }

    #[test]
    fn a_finished_job_is_deleted_with_the_next_counter_or_after_a_delay() {
        let mut queue = CommitQueue::new(1);
        queue.push(START, write(1, Change::Finish));
        assert_eq!(queue.deadline(), Some(START + FINISH_DELAY));
        queue.push(START, count(2));
        assert_eq!(queue.pop(START).unwrap().len(), 2);
    }
}
