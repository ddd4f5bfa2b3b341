//! One replica of the scheduler: its jobs and its streams.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};

use crate::{
    engine::{Engine, JobError, StoredJob, Summary, Trigger, Version, Write},
    job::Outcome,
    membership::Quorum,
    streams::{GateMetric, Output, StreamId, Streams, Subscription, SubscriptionError, TargetType},
};

/// How many due jobs are fired at most before other events are heard, so that acknowledgements are not
/// kept waiting by thousands of jobs that are due at once.
const MAX_FIRED_AT_ONCE: usize = 1_000;
/// The longest time between two looks for due jobs; the clock may have been set meanwhile.
const MAX_WAIT: SignedDuration = SignedDuration::from_secs(1);

/// What happened.
#[derive(Clone, Debug)]
pub enum Event {
    /// The lease of the leadership key was granted or renewed. Nothing is fired from `until` on, even
    /// if the process was frozen and does not know yet that others have taken its jobs.
    Leased {
        /// When the lease ends, counted from when it was asked for.
        until: Timestamp,
    },
    /// There is no quorum, or another one: firing stops. Streams stay open.
    QuorumLost,
    /// There is a quorum. All stored jobs must follow as [`Event::Put`], then [`Event::Loaded`].
    Quorum(Quorum),
    /// All jobs that were stored at one revision have been put; the changes since then follow.
    Loaded,
    /// A job was loaded, created or changed. Jobs of other replicas are ignored.
    Put(StoredJob),
    /// A job's key was deleted.
    Deleted {
        /// The composed name.
        name: String,
    },
    /// A [`Command::Write`] has been carried out.
    Written {
        /// That of the write.
        version: Version,
        /// Whether the job's key still had the revision.
        applied: bool,
    },
    /// A stream was opened; its first message was authorised.
    Opened {
        /// The new stream.
        stream: StreamId,
        /// Its first message.
        subscription: Subscription,
    },
    /// A stream has answered a delivery.
    Acknowledged {
        /// The stream.
        stream: StreamId,
        /// The delivery.
        id: u64,
        /// [`Outcome::Success`] or [`Outcome::Failed`].
        outcome: Outcome,
    },
    /// A stream has ended, whatever the reason.
    Closed {
        /// The stream.
        stream: StreamId,
    },
}

/// What the shell must do.
#[derive(Clone, Debug)]
pub enum Command {
    /// Write to the store, and tell when it is done. Writes of different jobs may be joined in one
    /// transaction, and carried out in any order.
    Write(Write),
    /// Send a job to a stream.
    Send {
        /// Where to.
        stream: StreamId,
        /// What the stream acknowledges it by.
        id: u64,
        /// What.
        trigger: Trigger,
    },
    /// Refuse a stream, which is forgotten already.
    Refuse {
        /// Which.
        stream: StreamId,
        /// Why.
        error: SubscriptionError,
    },
    /// Log that a stored job can't be fired.
    Skip {
        /// The composed name.
        name: String,
        /// Why.
        error: JobError,
    },
    /// Count a delivery that has ended.
    Count {
        /// What it was delivered as.
        target: TargetType,
        /// How it ended.
        outcome: Outcome,
        /// From when the job was handed over, with the time it waited at a gate.
        latency: SignedDuration,
    },
    /// Set the figures of a gate.
    Gate(GateMetric),
}

/// See the module's text.
#[derive(Debug, Default)]
pub struct Scheduler {
    engine: Engine,
    streams: Streams,
    leased_until: Timestamp,
    commands: Vec<Command>,
}

// === impl Scheduler ===

impl Scheduler {
    /// Handles one event.
    pub fn handle(&mut self, now: Timestamp, event: Event) -> Vec<Command> {
        match event {
            Event::Leased { until } => self.leased_until = until,
            Event::QuorumLost => self.engine.stop(),
            Event::Quorum(quorum) => {
                self.engine.load(quorum.partition);
                self.streams.set_share(now, quorum.share);
            }
            Event::Loaded => self.engine.start(),
            Event::Put(job) => self.put(job),
            Event::Deleted { name } => self.engine.delete(&name),
            Event::Written { version, applied } => self.engine.written(&version, applied),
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

    /// Hands over jobs that are due. To be called after [`Scheduler::wait`], also if that is zero
    /// again at once; harmless at any other time.
    pub fn fire_due(&mut self, now: Timestamp) -> Vec<Command> {
        for _ in 0..MAX_FIRED_AT_ONCE {
            let due = self.is_leased(now).then(|| self.engine.next_due(now));
            let Some(trigger) = due.flatten() else {
                break;
            };
            self.streams.deliver(now, trigger);
        }
        self.settle(now);
        std::mem::take(&mut self.commands)
    }

    /// How long to wait for an event before the next [`Scheduler::fire_due`].
    pub fn wait(&self, now: Timestamp) -> std::time::Duration {
        let due = self.engine.deadline().filter(|_| self.is_leased(now));
        let wait = due.map_or(MAX_WAIT, |due| now.duration_until(due).min(MAX_WAIT));
        wait.try_into().unwrap_or_default()
    }

    /// How many streams are open.
    pub fn streams(&self) -> usize {
        self.streams.count()
    }

    /// Counts all jobs of this replica, by [`crate::name::consumer`].
    pub fn summaries(&self, now: Timestamp) -> BTreeMap<&str, Summary> {
        self.engine.summaries(now)
    }

    fn is_leased(&self, now: Timestamp) -> bool {
        now < self.leased_until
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
            Ok(consumers) => consumers.iter().for_each(|it| self.engine.release(it)),
            Err(error) => self.commands.push(Command::Refuse { stream, error }),
        }
    }

    /// Takes what has come of the streams, until nothing comes of it any more.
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
            // It has waited at a gate for too long.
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
            } => self.resolve(&trigger, outcome, latency),
            Output::Gate(metric) => self.commands.push(Command::Gate(metric)),
        }
    }

    fn resolve(&mut self, trigger: &Trigger, outcome: Outcome, latency: SignedDuration) {
        let write = self.engine.resolve(trigger, outcome);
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
