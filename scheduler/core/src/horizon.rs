//! Decides which jobs are in memory, for a store that can read jobs by due time.
//!
//! Jobs are grouped into *queues* ([`QueueId`]), so that the backlog of one app or one concurrency
//! limit does not hide other jobs. Each queue has a *frontier*: all of its stored jobs before that
//! [`Position`] are in memory.
//!
//! - A job is *evicted* from memory if it is not due soon, if its queue is full, or if no stream
//!   accepts it. The frontier then moves back to that job.
//! - If the frontier is near and the queue has room, the next [`Page`] is read, and the frontier
//!   moves to the end of that page.
//! - While many jobs of a queue are in flight, its pages are *paced*. If the sidecars complete jobs
//!   faster than that pace, a backlog therefore stays in the store instead of moving into daprd. If
//!   the jobs only take long, more and more of them run at once.
//! - A consumer without streams has no queues. They are read when its first stream opens.
//!
//! The store must report writes and reads in the order in which it has executed them. It must also
//! report a read before it completes any later [`Write`](crate::Write). A page therefore never
//! contains a version that is older than the one in memory. A write must never move a job to an
//! earlier position.
//!
//! A read that takes long must not hold up the writes, so the store may *defer* it. The store then
//! searches the index at any time, and reads only the jobs that it has found in order with the
//! writes. Such a page can lack the jobs that were written during the search. Those jobs have passed
//! through memory, so the frontier stays before any of them that was evicted.

mod index;
mod limits;
mod queue;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
};

use jiff::{SignedDuration, Timestamp};

use self::queue::Queue;
pub(crate) use self::queue::{Resident, Stage};
pub use self::{
    index::{IndexEntry, IndexedJob, Page, PageRequest, Position, QueueId, Read},
    limits::{Limits, Size},
};

/// Jobs that are due within this time stay in memory.
const KEEP_AHEAD: SignedDuration = SignedDuration::from_secs(30);
/// A page is read when the frontier is due within this time. The difference from [`KEEP_AHEAD`]
/// lets one page cover many jobs.
const READ_AHEAD: SignedDuration = SignedDuration::from_secs(15);
/// The time for each job of a paced page and each stream. daprd opens three streams, so it receives
/// about 330 jobs per second, which even a small sidecar can complete.
const PACE: SignedDuration = SignedDuration::from_millis(9);
/// Maximum number of reads that the store has neither executed nor deferred.
const MAX_READS: usize = 8;
/// Maximum number of consumers in one [`Read::Queues`].
const MAX_CONSUMERS: usize = 32;

/// The names of the jobs that the caller must drop from memory before its next call.
#[derive(Debug, Default)]
#[must_use]
pub(crate) struct Evicted(pub(crate) Vec<Arc<str>>);

/// The queues of the leader. See the [module documentation](self).
#[derive(Debug, Default)]
pub(crate) struct Horizon {
    limits: Limits,
    /// True during a term of this replica.
    is_leading: bool,
    /// The number of streams of each consumer that has any.
    streams: HashMap<String, usize>,
    /// The consumers whose queues must be read.
    unknown: BTreeSet<String>,
    queues: BTreeMap<QueueId, Queue>,
    jobs: HashMap<Arc<str>, Resident>,
    /// The jobs of all queues that are not sent yet.
    unsent: Size,
    /// The queues that have room for a page, and the time at which to read it.
    pages: BTreeSet<(Timestamp, QueueId)>,
    waiting_reads: usize,
}

// === impl Horizon ===

impl Horizon {
    /// Creates the horizon of a replica that is not the leader yet.
    pub(crate) fn new(limits: Limits) -> Self {
        Self {
            limits,
            ..Self::default()
        }
    }

    /// Begins a term as the leader. Call [`Self::set_streams`] for each consumer afterward.
    pub(crate) fn start(&mut self) {
        self.is_leading = true;
    }

    /// Ends the term, and evicts all jobs that are not sent. Another leader may change them.
    pub(crate) fn stop(&mut self) -> Evicted {
        let unsent = self.jobs.iter().filter(|(_, job)| job.stage != Stage::Sent);
        let evicted = unsent.map(|(name, _)| name.clone()).collect();
        let previous = std::mem::replace(self, Self::new(self.limits));
        for (name, mut job) in previous.jobs {
            if job.stage == Stage::Sent {
                job.is_inherited = true;
                self.add(name, job);
            }
        }
        Evicted(evicted)
    }

    /// Records the number of streams that accept the jobs of `consumer`.
    pub(crate) fn set_streams(
        &mut self,
        now: Timestamp,
        consumer: &str,
        streams: usize,
    ) -> Evicted {
        if !self.is_leading {
            return Evicted::default();
        }
        if streams == 0 {
            self.streams.remove(consumer);
            self.unknown.remove(consumer);
        } else if self.streams.insert(consumer.to_owned(), streams).is_none() {
            self.unknown.insert(consumer.to_owned());
        }
        let queues = self.queues.range(QueueId::all_of(consumer));
        let ids: Vec<_> = queues.map(|(id, _)| id.clone()).collect();
        Evicted(ids.iter().flat_map(|id| self.settle(now, id).0).collect())
    }

    /// Reads the queues of all consumers again, and evicts all jobs that are not sent. A restore adds
    /// and deletes jobs through any replica.
    pub(crate) fn refresh(&mut self, now: Timestamp) -> Evicted {
        self.unknown.extend(self.streams.keys().cloned());
        let unsent = self.jobs.iter().filter(|(_, job)| job.stage != Stage::Sent);
        let names: Vec<_> = unsent.map(|(name, _)| name.clone()).collect();
        Evicted(
            names
                .iter()
                .flat_map(|name| self.reload(now, name).0)
                .collect(),
        )
    }

    /// Records the position of the first stored job of a queue.
    pub(crate) fn found(&mut self, now: Timestamp, id: &QueueId, first: Position) -> Evicted {
        self.queues.entry(id.clone()).or_default().retreat(first);
        self.settle(now, id)
    }

    /// Moves the frontier to the end of a page. Insert the page's jobs afterward.
    pub(crate) fn advance(&mut self, now: Timestamp, page: &Page) -> Evicted {
        if let Some(queue) = self.queues.get_mut(&page.queue) {
            queue.finish_read(page);
            let streams = self.streams.get(page.queue.consumer()).unwrap_or(&1);
            let jobs_per_stream = i32::try_from(page.jobs.len() / streams).unwrap_or(0);
            queue.paced_until = now + PACE * jobs_per_stream;
        }
        self.settle(now, &page.queue)
    }

    /// Records that the store has executed or deferred a [`Read`].
    pub(crate) fn read_taken(&mut self) {
        self.waiting_reads = self.waiting_reads.saturating_sub(1);
    }

    /// Records that a job is in memory. [`Self::remove`] its previous version first.
    pub(crate) fn insert(&mut self, now: Timestamp, name: &str, job: Resident) -> Evicted {
        let id = job.queue.clone();
        self.add(name.into(), job);
        self.settle(now, &id)
    }

    /// Records that a job is no longer stored.
    pub(crate) fn remove(&mut self, now: Timestamp, name: &str) -> Evicted {
        match self.take(name) {
            Some((_, job)) => self.settle(now, &job.queue),
            None => Evicted::default(),
        }
    }

    /// Evicts a job, so that it is read again before its next delivery.
    pub(crate) fn reload(&mut self, now: Timestamp, name: &str) -> Evicted {
        let Some((name, id)) = self.evict(name) else {
            return Evicted::default();
        };
        let mut evicted = self.settle(now, &id);
        evicted.0.push(name);
        evicted
    }

    /// Records that a job has become due or was sent.
    pub(crate) fn set_stage(&mut self, now: Timestamp, name: &str, stage: Stage) -> Evicted {
        match self.take(name) {
            Some((name, job)) => {
                let id = job.queue.clone();
                self.add(name, Resident { stage, ..job });
                self.settle(now, &id)
            }
            None => Evicted::default(),
        }
    }

    /// Keeps a job whose delivery was interrupted, unless another leader may have changed it.
    pub(crate) fn keep(&mut self, now: Timestamp, name: &str) -> Evicted {
        if self.jobs.get(name).is_some_and(|job| job.is_inherited) {
            return self.reload(now, name);
        }
        self.set_stage(now, name, Stage::Throttled)
    }

    /// Records that the progress of a sent job is stored, and that the job is next due at `due`.
    pub(crate) fn requeue(&mut self, now: Timestamp, name: &str, due: Timestamp) -> Evicted {
        let Some(job) = self
            .jobs
            .get_mut(name)
            .filter(|job| job.stage == Stage::Sent)
        else {
            return Evicted::default();
        };
        job.position.due = job.position.due.max(due.as_microsecond());
        if job.is_inherited {
            return self.reload(now, name);
        }
        self.set_stage(now, name, Stage::Queued)
    }

    /// Returns the time of the next page, unless the store must first take another read.
    pub(crate) fn deadline(&self) -> Option<Timestamp> {
        let (time, _) = self.pages.first()?;
        self.can_read().then_some(*time)
    }

    /// Returns the next read that the store must execute, if there is one.
    pub(crate) fn next_read(&mut self, now: Timestamp) -> Option<Read> {
        if !self.can_read() {
            return None;
        }
        let read = if self.unknown.is_empty() {
            Read::Page(self.next_page(now)?)
        } else {
            let consumers = std::iter::from_fn(|| self.unknown.pop_first());
            Read::Queues(consumers.take(MAX_CONSUMERS).collect())
        };
        self.waiting_reads += 1;
        Some(read)
    }

    fn can_read(&self) -> bool {
        self.is_leading && self.waiting_reads < MAX_READS
    }

    fn next_page(&mut self, now: Timestamp) -> Option<PageRequest> {
        self.pages.first().filter(|(time, _)| *time <= now)?;
        let (_, id) = self.pages.pop_first()?;
        let queue = self.queues.get_mut(&id)?;
        let from = queue.frontier?;
        queue.start_read();
        Some(PageRequest {
            queue: id,
            from,
            until: (now + KEEP_AHEAD).as_microsecond(),
            max: self.limits.fill_to(self.unsent).half(),
        })
    }

    /// Evicts the jobs that a queue has no room for, and schedules its next page.
    fn settle(&mut self, now: Timestamp, id: &QueueId) -> Evicted {
        let streams = self.streams.get(id.consumer()).copied().unwrap_or(0);
        let limits = self.limits;
        let max_sent = limits.sent_per_stream.times(streams);
        let until = (now + KEEP_AHEAD).as_microsecond();
        let mut evicted = Evicted::default();
        while let Some(queue) = self.queues.get(id)
            && let Some(name) = queue.surplus(until, &limits, self.unsent, max_sent)
        {
            evicted.0.extend(self.evict(&name).map(|(name, _)| name));
        }
        let Some(queue) = self.queues.get_mut(id) else {
            return evicted;
        };
        if streams == 0 {
            queue.frontier = None;
        }
        let previous = queue.read_at;
        let max_unpaced = limits.unpaced_per_stream * streams;
        queue.read_at = queue.next_read(now, limits.fill_to(self.unsent), max_sent, max_unpaced);
        if queue.read_at != previous {
            if let Some(previous) = previous {
                self.pages.remove(&(previous, id.clone()));
            }
            self.pages.extend(queue.read_at.map(|at| (at, id.clone())));
        }
        if queue.is_unused() {
            self.queues.remove(id);
        }
        evicted
    }

    /// Forgets a job that is still stored. Returns its name and its queue.
    fn evict(&mut self, name: &str) -> Option<(Arc<str>, QueueId)> {
        let (name, job) = self.take(name)?;
        self.queues.get_mut(&job.queue)?.retreat(job.position);
        Some((name, job.queue))
    }

    fn add(&mut self, name: Arc<str>, job: Resident) {
        let queue = self.queues.entry(job.queue.clone()).or_default();
        queue.add(&name, &job);
        if !job.stage.counts_as_sent() {
            self.unsent.add(job.bytes);
        }
        self.jobs.insert(name, job);
    }

    fn take(&mut self, name: &str) -> Option<(Arc<str>, Resident)> {
        let (name, job) = self.jobs.remove_entry(name)?;
        self.queues.get_mut(&job.queue)?.remove(&job);
        if !job.stage.counts_as_sent() {
            self.unsent.remove(job.bytes);
        }
        Some((name, job))
    }
}
