//! The state machine of one scheduler replica. It connects the replica's jobs to the sidecars'
//! streams.

mod messages;
mod paging;

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use trilby_model::NamespacedName;

pub use self::messages::{Command, Event};
use crate::{
    backlog::Share,
    engine::{Change, Engine, StoredJob, Summary, Trigger, Write, WriteResult},
    horizon::{Horizon, Stage},
    job::Outcome,
    streams::{Output, StreamId, Streams, Subscription, TargetType},
};

/// Maximum number of queued jobs to fire before other events are handled. The limit prevents
/// thousands of simultaneously due jobs from delaying acknowledgments.
const MAX_FIRED_PER_BATCH: usize = 1_000;
/// Maximum time between two checks for due jobs, in case the system clock is changed.
const MAX_WAIT: SignedDuration = SignedDuration::from_secs(1);

/// The state machine of one replica. It consumes [`Event`]s and returns [`Command`]s.
#[derive(Debug)]
pub struct Scheduler {
    engine: Engine,
    streams: Streams,
    horizon: Horizon,
    leased_until: Timestamp,
    commands: Vec<Command>,
}

// === impl Scheduler ===

impl Scheduler {
    /// Creates the state machine of a replica. A failing actor reminder is retried for
    /// `reminder_retry_time` after the retries of its failure policy are used up.
    pub fn new(reminder_retry_time: SignedDuration) -> Self {
        Self {
            engine: Engine::new(reminder_retry_time),
            streams: Streams::default(),
            horizon: Horizon::default(),
            leased_until: Timestamp::default(),
            commands: Vec::new(),
        }
    }

    /// Handles one event, and returns the commands that the caller must execute.
    pub fn handle(&mut self, now: Timestamp, event: Event) -> Vec<Command> {
        match event {
            Event::Leased { until } => self.leased_until = until,
            Event::QuorumLost => {
                self.engine.stop();
                let evicted = self.horizon.stop();
                self.evict(evicted);
            }
            Event::Quorum(quorum) => {
                self.engine.load(quorum.partition);
                self.streams.set_share(now, quorum.share);
            }
            Event::Loaded => self.engine.finish_load(),
            Event::Elected(limits) => self.lead(now, limits),
            Event::Indexed(job) => self.put_indexed(now, job),
            Event::ReadTaken => self.horizon.read_taken(),
            Event::Queues(queues) => self.add_queues(now, &queues),
            Event::Page(page) => self.add_page(now, page),
            Event::Restore(restore) => {
                self.engine.set_restore(restore);
                let evicted = self.horizon.refresh(now);
                self.evict(evicted);
            }
            Event::Put(job) => self.put(job),
            Event::Deleted { name } => {
                self.engine.delete(&name);
                self.forget(now, &name);
            }
            Event::Written { write, result } => self.written(now, write, result),
            Event::Opened {
                stream,
                subscription,
            } => self.open(now, stream, subscription),
            Event::Acknowledged {
                stream,
                id,
                outcome,
            } => self.streams.acknowledge(now, stream, id, outcome),
            Event::Closed { stream } => {
                let consumers = self.streams.close(now, stream);
                self.count_streams(now, &consumers);
            }
        }
        self.settle(now);
        std::mem::take(&mut self.commands)
    }

    /// Fires due jobs, and returns the commands that the caller must execute.
    ///
    /// Call this each time the duration from [`Scheduler::wait`] has elapsed, even if that duration
    /// is zero several times in a row. Additional calls are harmless.
    pub fn fire_due(&mut self, now: Timestamp) -> Vec<Command> {
        if self.is_leased(now) {
            self.fire_queued(now);
        }
        self.settle(now);
        std::mem::take(&mut self.commands)
    }

    /// Returns how long the caller may wait for an event before it calls [`Scheduler::fire_due`].
    pub fn wait(&self, now: Timestamp) -> std::time::Duration {
        let due = self.engine.deadline().filter(|_| self.is_leased(now));
        let due = due.into_iter().chain(self.horizon.deadline()).min();
        let wait = due.map_or(MAX_WAIT, |due| now.duration_until(due).min(MAX_WAIT));
        wait.try_into().unwrap_or_default()
    }

    /// Forgets the deliveries of jobs that were overwritten or deleted in the meantime. Call this
    /// every few seconds, because a sidecar may never acknowledge such a delivery.
    pub fn sweep(&mut self, now: Timestamp) -> Vec<Command> {
        self.streams.sweep(now);
        self.settle(now);
        self.engine.sweep(now);
        std::mem::take(&mut self.commands)
    }

    /// Returns the number of open streams.
    pub fn streams(&self) -> usize {
        self.streams.count()
    }

    /// Returns the name prefix of each app and actor type whose jobs a stream accepts.
    pub fn consumers(&self) -> impl Iterator<Item = &str> {
        self.streams.consumers()
    }

    /// Returns this replica's share of an app's backlog. Call [`Scheduler::fire_due`] first.
    ///
    /// Returns `None` if the count could be too low: the replica has no lease or quorum, is loading
    /// its jobs, or has more due jobs than it could fire at once.
    pub fn backlog(&self, app: &NamespacedName, now: Timestamp) -> Option<Share> {
        self.engine
            .backlog(app, now)
            .filter(|_| self.is_leased(now))
    }

    /// Returns a summary of this replica's jobs for each app and actor type
    /// ([`crate::name::consumer`]).
    pub fn summaries(&self, now: Timestamp) -> BTreeMap<&str, Summary> {
        self.engine.summaries(now)
    }

    /// Returns the `limit` jobs that are due first among those that match a namespace and a text,
    /// and the number of further matching jobs.
    pub fn earliest(
        &self,
        search: (&str, &str),
        limit: usize,
        now: Timestamp,
    ) -> (Vec<crate::engine::JobStatus<'_>>, usize) {
        self.engine.earliest(search, limit, now)
    }

    fn is_leased(&self, now: Timestamp) -> bool {
        now < self.leased_until
    }

    fn fire_queued(&mut self, now: Timestamp) {
        for _ in 0..MAX_FIRED_PER_BATCH {
            let Some(trigger) = self.engine.next_due(now) else {
                return;
            };
            self.set_stage(now, &trigger.version.name, Stage::Throttled);
            self.streams.deliver(now, trigger);
        }
    }

    fn put(&mut self, job: StoredJob) {
        let name = job.name.clone();
        match self.engine.put(job) {
            Ok(write) => self.commands.extend(write.map(Command::Write)),
            Err(error) => self.commands.push(Command::Skip { name, error }),
        }
    }

    fn written(&mut self, now: Timestamp, write: Write, result: WriteResult) {
        let name = write.version.name.clone();
        let has_conflicted = matches!(result, WriteResult::CounterModified(_));
        let stored_due = match (write.change, &result) {
            (Change::Count { due, .. }, WriteResult::Applied { .. }) => Some(due),
            _ => None,
        };
        let next = self.engine.written(write, result);
        match next {
            Some(next) => self.write(now, next),
            // The other writer has stored a position that this replica does not know.
            None if has_conflicted => self.reload(now, &name),
            None => self.track(now, &name, stored_due),
        }
    }

    /// Requests a write. A tick that is already late is indexed at the present time, so that a job
    /// with many missed ticks takes turns with the other due jobs of its queue.
    fn write(&mut self, now: Timestamp, mut write: Write) {
        if let Change::Count { due, .. } = &mut write.change {
            *due = now.max(*due);
        }
        self.commands.push(Command::Write(write));
    }

    fn open(&mut self, now: Timestamp, stream: StreamId, subscription: Subscription) {
        match self.streams.open(now, stream, subscription) {
            Ok(consumers) => {
                for consumer in &consumers {
                    self.engine.release(consumer);
                }
                self.count_streams(now, &consumers);
            }
            Err(error) => self.commands.push(Command::Reject { stream, error }),
        }
    }

    /// Processes the outputs of the streams until they produce no more. Then requests the reads
    /// that the horizon needs.
    fn settle(&mut self, now: Timestamp) {
        loop {
            let outputs = self.streams.take_outputs();
            if outputs.is_empty() {
                return self.request_reads(now);
            }
            for output in outputs {
                self.execute(now, output);
            }
        }
    }

    fn execute(&mut self, now: Timestamp, output: Output) {
        match output {
            // The job changed, or the replica stopped firing, while the job waited at a gate.
            Output::Send {
                stream,
                id,
                trigger,
            } if !(self.is_leased(now) && self.engine.is_deliverable(&trigger)) => {
                self.streams
                    .acknowledge(now, stream, id, Outcome::Undeliverable);
            }
            Output::Send {
                stream,
                id,
                trigger,
            } => {
                self.set_stage(now, &trigger.version.name, Stage::Sent);
                self.commands.push(Command::Send {
                    stream,
                    id,
                    trigger,
                });
            }
            Output::Resolved {
                trigger,
                outcome,
                latency,
            } => self.resolve(now, &trigger, outcome, latency),
            Output::Abandoned(trigger) => self.engine.abandon(&trigger),
            Output::Gate(metric) => self.commands.push(Command::Gate(metric)),
        }
    }

    fn resolve(
        &mut self,
        now: Timestamp,
        trigger: &Trigger,
        outcome: Outcome,
        latency: SignedDuration,
    ) {
        if let Some(write) = self.engine.resolve(now, trigger, outcome) {
            self.write(now, write);
        }
        self.track(now, &trigger.version.name, None);
        if outcome == Outcome::Undeliverable && self.streams.is_served(trigger.consumer()) {
            self.engine.release(trigger.consumer());
        }
        self.commands.push(Command::Count {
            target: TargetType::of(trigger.consumer()),
            outcome,
            latency,
        });
    }
}
