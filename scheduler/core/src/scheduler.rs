//! The state machine of one scheduler replica. It connects the replica's jobs to the sidecars'
//! streams.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use trilby_model::NamespacedName;

use crate::{
    backlog::Share,
    engine::{Engine, JobError, StoredJob, Summary, Trigger, Write, WriteResult},
    job::Outcome,
    membership::Quorum,
    streams::{GateMetric, Output, StreamId, Streams, Subscription, SubscriptionError, TargetType},
};

/// Maximum number of queued jobs to fire before other events are handled. The limit prevents
/// thousands of simultaneously due jobs from delaying acknowledgments.
const MAX_FIRED_PER_BATCH: usize = 1_000;
/// Maximum time between two checks for due jobs, in case the system clock is changed.
const MAX_WAIT: SignedDuration = SignedDuration::from_secs(1);

/// An input that the caller reports to the [`Scheduler`].
#[derive(Clone, Debug)]
pub enum Event {
    /// The lease of the leadership key was granted or renewed.
    ///
    /// No job fires at or after `until`. This also protects against a frozen process, which may not
    /// know that other replicas have taken over its jobs.
    Leased {
        /// Expiration time of the lease, measured from when the request was sent.
        until: Timestamp,
    },
    /// The quorum was lost or has changed. Firing stops, but streams stay open.
    QuorumLost,
    /// A quorum was reached. The caller must report each stored job as an [`Event::Put`], and then
    /// send [`Event::Loaded`]. Each job can fire as soon as it has been reported.
    Quorum(Quorum),
    /// The load is complete: the caller has reported all stored jobs.
    Loaded,
    /// A restore began or ended. The value is the ID of the unfinished restore, if there is one. The
    /// caller must report a restore before it reports any of the restore's jobs.
    Restore(Option<u64>),
    /// A job was loaded, created or changed. Jobs of other replicas are ignored.
    Put(StoredJob),
    /// A job's key was deleted.
    Deleted {
        /// The composed name of the job.
        name: String,
    },
    /// A [`Command::Write`] has completed.
    Written {
        /// The completed write.
        write: Write,
        /// The result of the write.
        result: WriteResult,
    },
    /// A stream was opened, and its first message was authorized.
    Opened {
        /// The new stream.
        stream: StreamId,
        /// The subscription from the stream's first message.
        subscription: Subscription,
    },
    /// A stream has responded to a delivery.
    Acknowledged {
        /// The stream that responded.
        stream: StreamId,
        /// The delivery ID from [`Command::Send`].
        id: u64,
        /// The stream's response, or [`Outcome::Undeliverable`] if the caller did not send the job.
        outcome: Outcome,
    },
    /// A stream was closed, for any reason.
    Closed {
        /// The closed stream.
        stream: StreamId,
    },
}

/// An action that the caller must perform for the [`Scheduler`].
#[derive(Clone, Debug)]
pub enum Command {
    /// Write to the store, and report the result as [`Event::Written`]. Writes for different jobs
    /// may share a transaction and may be executed in any order.
    Write(Write),
    /// Send a job to a stream.
    Send {
        /// The destination stream.
        stream: StreamId,
        /// The delivery ID that the stream uses in its acknowledgment.
        id: u64,
        /// The job to send.
        trigger: Trigger,
    },
    /// Reject a stream. The scheduler keeps no state for it.
    Reject {
        /// The stream to reject.
        stream: StreamId,
        /// The reason for the rejection.
        error: SubscriptionError,
    },
    /// Report a stored job that cannot be scheduled. It stays in the store and is not fired.
    Skip {
        /// The composed name of the job.
        name: String,
        /// The reason why the job cannot be scheduled.
        error: JobError,
    },
    /// Record a completed delivery in the metrics.
    Count {
        /// Whether the delivery was an app's job or an actor reminder.
        target: TargetType,
        /// The result of the delivery.
        outcome: Outcome,
        /// Time since the job was handed to the streams, including any wait caused by a concurrency
        /// limit.
        latency: SignedDuration,
    },
    /// Update a metric of a concurrency limit.
    Gate(GateMetric),
}

/// The state machine of one replica. It consumes [`Event`]s and returns [`Command`]s.
#[derive(Debug)]
pub struct Scheduler {
    engine: Engine,
    streams: Streams,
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
            leased_until: Timestamp::default(),
            commands: Vec::new(),
        }
    }

    /// Handles one event, and returns the commands that the caller must execute.
    pub fn handle(&mut self, now: Timestamp, event: Event) -> Vec<Command> {
        match event {
            Event::Leased { until } => self.leased_until = until,
            Event::QuorumLost => self.engine.stop(),
            Event::Quorum(quorum) => {
                self.engine.load(quorum.partition);
                self.streams.set_share(now, quorum.share);
            }
            Event::Loaded => self.engine.finish_load(),
            Event::Restore(restore) => self.engine.set_restore(restore),
            Event::Put(job) => self.put(job),
            Event::Deleted { name } => self.engine.delete(&name),
            Event::Written { write, result } => {
                let next = self.engine.written(write, result);
                self.commands.extend(next.map(Command::Write));
            }
            Event::Opened {
                stream,
                subscription,
            } => self.open(now, stream, subscription),
            Event::Acknowledged {
                stream,
                id,
                outcome,
            } => self.streams.acknowledge(now, stream, id, outcome),
            Event::Closed { stream } => self.streams.close(now, stream),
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
        let due = std::iter::from_fn(|| self.engine.next_due(now));
        for trigger in due.take(MAX_FIRED_PER_BATCH) {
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

    fn open(&mut self, now: Timestamp, stream: StreamId, subscription: Subscription) {
        match self.streams.open(now, stream, subscription) {
            Ok(consumers) => consumers
                .iter()
                .for_each(|consumer| self.engine.release(consumer)),
            Err(error) => self.commands.push(Command::Reject { stream, error }),
        }
    }

    /// Processes the outputs of the streams until they produce no more.
    fn settle(&mut self, now: Timestamp) {
        loop {
            let outputs = self.streams.take_outputs();
            if outputs.is_empty() {
                return;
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
            } => self.commands.push(Command::Send {
                stream,
                id,
                trigger,
            }),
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
        let write = self.engine.resolve(now, trigger, outcome);
        self.commands.extend(write.map(Command::Write));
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
