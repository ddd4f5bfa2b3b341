//! One replica of the scheduler: its jobs and its streams.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};

use crate::{
    engine::{Engine, JobError, StoredJob, Summary, Trigger, Write, WriteResult},
    job::Outcome,
    membership::Quorum,
    streams::{GateMetric, Output, StreamId, Streams, Subscription, SubscriptionError, TargetType},
    windows::{self, Windows},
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
        /// The write.
        write: Write,
        /// Its result.
        result: WriteResult,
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
        /// The stream's response, or [`Outcome::Undeliverable`] if the shell did not send the job.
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
    /// Report a stored job that cannot be scheduled. It stays in the store and is not fired.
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
#[derive(Debug)]
pub struct Scheduler {
    engine: Engine,
    streams: Streams,
    windows: Windows,
    /// Namespaces whose windows may have room for deferred jobs.
    refunded: BTreeSet<String>,
    leased_until: Timestamp,
    commands: Vec<Command>,
}

// === impl Scheduler ===

impl Scheduler {
    /// Creates a replica that keeps at most about `in_flight_quota` bytes of unacknowledged jobs in
    /// flight per namespace. Further due jobs wait and are not counted as failed.
    pub fn new(in_flight_quota: u64) -> Self {
        Self {
            engine: Engine::default(),
            streams: Streams::default(),
            windows: Windows::new(in_flight_quota),
            refunded: BTreeSet::new(),
            leased_until: Timestamp::default(),
            commands: Vec::new(),
        }
    }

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

    /// Hands over jobs that are due. To be called after [`Scheduler::wait`], also if that is zero
    /// again at once; harmless at any other time.
    pub fn fire_due(&mut self, now: Timestamp) -> Vec<Command> {
        if self.can_fire(now) {
            self.fire_deferred(now);
            self.fire_queued(now);
        }
        self.settle(now);
        std::mem::take(&mut self.commands)
    }

    /// How long to wait for an event before the next [`Scheduler::fire_due`].
    pub fn wait(&self, now: Timestamp) -> std::time::Duration {
        let deferred = (!self.refunded.is_empty()).then_some(now);
        let due = deferred.or(self.engine.deadline());
        let due = due.filter(|_| self.can_fire(now));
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

    fn can_fire(&self, now: Timestamp) -> bool {
        now < self.leased_until && self.engine.is_running()
    }

    fn fire_deferred(&mut self, now: Timestamp) {
        for namespace in std::mem::take(&mut self.refunded) {
            while self.windows.namespace_has_room(&namespace) {
                let has_room = |consumer: &str| self.windows.consumer_has_room(consumer);
                let Some(trigger) = self.engine.next_deferred(now, &namespace, has_room) else {
                    break;
                };
                self.fire(now, trigger);
            }
        }
    }

    fn fire_queued(&mut self, now: Timestamp) {
        for _ in 0..MAX_FIRED_AT_ONCE {
            match self.engine.next_due(now) {
                Some(trigger) if self.windows.admits(&trigger) => self.fire(now, trigger),
                Some(trigger) => self.engine.defer(&trigger),
                None => break,
            }
        }
    }

    fn fire(&mut self, now: Timestamp, mut trigger: Trigger) {
        // A backlog behind one concurrency limit must not fill the window of the whole actor type.
        if self.streams.is_throttled(&trigger) {
            trigger.exempt_payload();
        }
        self.windows.charge(&trigger);
        self.streams.deliver(now, trigger);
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
            } if !(self.can_fire(now) && self.engine.is_deliverable(&trigger)) => {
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
        self.windows.refund(trigger);
        if self.engine.has_deferred() {
            self.refunded.insert(windows::namespace(trigger).to_owned());
        }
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
