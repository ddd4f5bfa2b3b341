//! The part of one queue that is in memory.

use std::{collections::BTreeMap, sync::Arc};

use jiff::Timestamp;

use super::{Limits, Page, Position, QueueId, READ_AHEAD, Size};

/// A job that is in memory.
#[derive(Debug)]
pub(crate) struct Resident {
    pub(crate) queue: QueueId,
    /// The position at which the job is stored.
    pub(crate) position: Position,
    pub(crate) bytes: usize,
    pub(crate) stage: Stage,
    /// True if the job was sent in an earlier term. It may have changed since then, so it must be
    /// read again before its next delivery.
    pub(crate) is_inherited: bool,
}

/// How far the delivery of a job has progressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// The job waits for its due time. Only such a job is evicted to make room.
    Queued,
    /// The job is due, and waits for a concurrency limit or keeps its place in one.
    Throttled,
    /// The job is a step that waits for the other steps of its workflow.
    AwaitsTurn,
    /// The job waits for its acknowledgment, or for the write that stores its progress.
    Sent,
}

// === impl Stage ===

impl Stage {
    /// Returns true if the limits for sent jobs apply. The steps of one workflow would otherwise fill
    /// the queue that all its instances share.
    pub(super) const fn counts_as_sent(self) -> bool {
        matches!(self, Self::AwaitsTurn | Self::Sent)
    }
}

#[derive(Debug, Default)]
pub(super) struct Queue {
    /// No stored job that is missing from memory is before this position. `None` if no job is
    /// missing.
    pub(super) frontier: Option<Position>,
    is_reading: bool,
    /// The earliest position to which the frontier was asked to retreat during the current read.
    evicted_from: Option<Position>,
    /// The time at which the next page is to be read.
    pub(super) read_at: Option<Timestamp>,
    /// The earliest time of the next page while many jobs are in flight.
    pub(super) paced_until: Timestamp,
    /// The name and size of each job in [`Stage::Queued`].
    queued: BTreeMap<Position, (Arc<str>, usize)>,
    unsent: Size,
    sent: Size,
}

// === impl Queue ===

impl Queue {
    pub(super) fn add(&mut self, name: &Arc<str>, job: &Resident) {
        self.size_of(job.stage).add(job.bytes);
        if job.stage == Stage::Queued {
            self.queued.insert(job.position, (name.clone(), job.bytes));
        }
    }

    pub(super) fn remove(&mut self, job: &Resident) {
        self.size_of(job.stage).remove(job.bytes);
        if job.stage == Stage::Queued {
            self.queued.remove(&job.position);
        }
    }

    /// Moves the frontier back to `position`, unless the frontier is already earlier.
    pub(super) fn retreat(&mut self, position: Position) {
        for earliest in [&mut self.frontier, &mut self.evicted_from] {
            *earliest = Some(earliest.map_or(position, |at| at.min(position)));
        }
    }

    pub(super) fn start_read(&mut self) {
        self.is_reading = true;
        self.read_at = None;
        self.evicted_from = None;
    }

    /// Moves the frontier to the end of a page.
    pub(super) fn finish_read(&mut self, page: &Page) {
        self.is_reading = false;
        // A job that was evicted in the meantime may be before the page.
        if self.frontier != Some(page.from) {
            return;
        }
        self.frontier = page.next;
        if page.was_deferred
            && let Some(position) = self.evicted_from
        {
            self.retreat(position);
        }
    }

    /// Returns the name of the queued job that is due last, if that job must be evicted.
    ///
    /// The sizes are compared without that job, so that a job of any size can fire. A job after the
    /// frontier is evicted even if there is room, because it would overtake older jobs.
    pub(super) fn surplus(
        &self,
        until: i64,
        limits: &Limits,
        all_unsent: Size,
        max_sent: Size,
    ) -> Option<Arc<str>> {
        let (position, (name, bytes)) = self.queued.last_key_value()?;
        let max_unsent = limits.trim_to(all_unsent.without(*bytes));
        let is_surplus = position.due > until
            || self.frontier.is_some_and(|frontier| *position >= frontier)
            || self.unsent.without(*bytes).reaches(max_unsent)
            || self.sent.reaches(max_sent);
        is_surplus.then(|| name.clone())
    }

    /// Returns the time at which to read the next page, or `None` if no page is needed or the queue
    /// is more than half full.
    pub(super) fn next_read(
        &self,
        now: Timestamp,
        max_unsent: Size,
        max_sent: Size,
        max_unpaced: usize,
    ) -> Option<Timestamp> {
        let has_room = !self.unsent.reaches(max_unsent.half()) && !self.sent.reaches(max_sent);
        if !has_room || self.is_reading {
            return None;
        }
        let frontier = self.frontier?;
        let needed = frontier.due_time().checked_sub(READ_AHEAD);
        // Queues take turns in the order in which they became ready, however old their backlog is.
        let ready = self.read_at.map_or(now, |time| time.min(now));
        let time = needed.map_or(ready, |needed| needed.max(ready));
        Some(if self.sent.jobs < max_unpaced {
            time
        } else {
            time.max(self.paced_until)
        })
    }

    pub(super) fn is_unused(&self) -> bool {
        self.frontier.is_none() && !self.is_reading && self.unsent.jobs + self.sent.jobs == 0
    }

    fn size_of(&mut self, stage: Stage) -> &mut Size {
        if stage.counts_as_sent() {
            &mut self.sent
        } else {
            &mut self.unsent
        }
    }
}
