//! Keeps the jobs in memory in step with the [horizon](crate::horizon), for
//! [`Ownership::Leader`](super::Ownership::Leader).

use jiff::{SignedDuration, Timestamp};

use super::{
    explanation::Decision,
    jobs::Jobs,
    messages::{Command, LeaderEvent},
};
use crate::{
    engine::State,
    horizon::{Evicted, Horizon, IndexedJob, Page, Position, QueueId, Resident, Stage},
    streams::Streams,
    usage::size,
};

/// How long an interrupted job stays in memory while no stream accepts it. The memory of apps that
/// are not running must not grow without a bound.
const INTERRUPTION_TIME: SignedDuration = SignedDuration::from_mins(2);

/// The state of a replica that is the leader or can become the leader.
pub(super) struct Leader<'s> {
    pub(super) horizon: &'s mut Horizon,
    pub(super) jobs: &'s mut Jobs,
    pub(super) streams: &'s Streams,
}

impl Leader<'_> {
    pub(super) fn handle(&mut self, now: Timestamp, event: LeaderEvent) {
        match event {
            LeaderEvent::Elected { .. } => {
                self.jobs.engine.resume();
                self.horizon.start();
                self.count_streams(now, self.streams.consumers());
            }
            LeaderEvent::Resigned => {
                self.jobs.engine.stop();
                let evicted = self.horizon.stop();
                self.evict(evicted);
            }
            LeaderEvent::Indexed(job) => self.put_indexed(now, job),
            LeaderEvent::ReadTaken => self.horizon.read_taken(),
            LeaderEvent::Queues(queues) => self.add_queues(now, &queues),
            LeaderEvent::Page(page) => self.add_page(now, page),
            LeaderEvent::RestoreChanged => {
                let evicted = self.horizon.refresh(now);
                self.evict(evicted);
            }
        }
    }

    pub(super) fn count_streams<'c>(
        &mut self,
        now: Timestamp,
        consumers: impl IntoIterator<Item = &'c str>,
    ) {
        for consumer in consumers {
            let streams = self.streams.count_of(consumer);
            let evicted = self.horizon.set_streams(now, consumer, streams);
            self.evict(evicted);
        }
    }

    fn add_queues(&mut self, now: Timestamp, queues: &[(QueueId, Position)]) {
        for (queue, first) in queues {
            let evicted = self.horizon.found(now, queue, *first);
            self.evict(evicted);
        }
    }

    fn add_page(&mut self, now: Timestamp, page: Page) {
        let evicted = self.horizon.advance(now, &page);
        self.evict(evicted);
        for job in page.jobs {
            self.put_indexed(now, job);
        }
    }

    fn put_indexed(&mut self, now: Timestamp, indexed: IndexedJob) {
        let IndexedJob { job, queue, due } = indexed;
        let name = job.name.clone();
        let bytes = size(&name, &job.value);
        let revision = job.revision;
        self.jobs.put(job);
        self.jobs.engine.delay_retry(&name, Position::time(due));
        let stage = match self.jobs.engine.state(&name) {
            // A page has repeated a job that is in memory.
            Some((State::InFlight(_), _)) => return,
            Some((State::Queued, _)) => Stage::Queued,
            Some((State::Staged, _)) => Stage::Throttled,
            Some(_) => Stage::Sent,
            None => return self.forget(now, &name),
        };
        self.forget(now, &name);
        let resident = Resident {
            queue,
            position: Position { due, revision },
            bytes,
            stage,
            is_inherited: false,
        };
        let evicted = self.horizon.insert(now, &name, resident);
        self.evict(evicted);
    }

    /// Tells the horizon about the state of a job after a delivery or a write has completed.
    /// `stored_due` is the due time that the write has stored, if it has stored one.
    pub(super) fn track(&mut self, now: Timestamp, name: &str, stored_due: Option<Timestamp>) {
        let evicted = match self.jobs.engine.state(name) {
            None => self.horizon.remove(now, name),
            Some((State::Queued, due)) => {
                self.horizon.requeue(now, name, stored_due.unwrap_or(due))
            }
            // The jobs that wait for its place in a limit could keep it from being read again.
            Some((State::Staged, _)) if self.streams.is_reserved(name) => {
                self.horizon.keep(now, name)
            }
            Some((State::Staged, _)) => self.horizon.reload(now, name),
            Some(_) => return,
        };
        self.evict(evicted);
    }

    /// Evicts a job that is ready for its next delivery, so that it is read again.
    pub(super) fn reload(&mut self, now: Timestamp, name: &str) {
        if let Some((State::Queued, _)) = self.jobs.engine.state(name) {
            let evicted = self.horizon.reload(now, name);
            self.evict(evicted);
        }
    }

    /// Evicts the interrupted jobs whose app has not returned.
    pub(super) fn evict_interrupted(&mut self, now: Timestamp) {
        for name in self.streams.reserved_since(now - INTERRUPTION_TIME) {
            if let Some((State::Staged, _)) = self.jobs.engine.state(&name) {
                let evicted = self.horizon.reload(now, &name);
                self.evict(evicted);
            }
        }
    }

    pub(super) fn set_stage(&mut self, now: Timestamp, name: &str, stage: Stage) {
        let evicted = self.horizon.set_stage(now, name, stage);
        self.evict(evicted);
    }

    pub(super) fn forget(&mut self, now: Timestamp, name: &str) {
        let evicted = self.horizon.remove(now, name);
        self.evict(evicted);
    }

    fn evict(&mut self, Evicted(names): Evicted) {
        for name in names {
            if self.jobs.is_explained {
                self.explain_eviction(&name);
            }
            self.jobs.engine.delete(&name);
        }
    }

    fn explain_eviction(&mut self, name: &str) {
        let decision = match self.jobs.engine.consumer(name) {
            Some(consumer) if !self.streams.is_served(consumer) => Decision::NoStream,
            _ => Decision::Deferred,
        };
        self.jobs.explain(name, decision);
    }

    pub(super) fn request_reads(&mut self, now: Timestamp) {
        let reads = std::iter::from_fn(|| self.horizon.next_read(now));
        self.jobs.commands.extend(reads.map(Command::Read));
    }
}
