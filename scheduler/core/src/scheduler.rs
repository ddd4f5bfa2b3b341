//! The state machine of one scheduler replica. It connects the replica's jobs to the sidecars'
//! streams.

mod explanation;
mod jobs;
mod leader;
mod messages;
mod reconnection_pause;
mod unsaved_steps;
mod workflow_pause;

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use trilby_model::NamespacedName;

pub use self::{
    explanation::{Decision, Explanation},
    messages::{Command, Event, LeaderEvent, Ownership, PartitionEvent},
};
use self::{jobs::Jobs, leader::Leader};
use self::{
    reconnection_pause::ReconnectionPause, unsaved_steps::UnsavedSteps,
    workflow_pause::WorkflowPause,
};
use crate::{
    backlog::Share,
    engine::{Change, Engine, Summary, Trigger, Version, Write, WriteResult},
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
    mode: Mode,
    jobs: Jobs,
    streams: Streams,
    reconnection_pause: ReconnectionPause,
    workflow_pause: WorkflowPause,
    unsaved_steps: UnsavedSteps,
    leased_until: Timestamp,
    /// True if this replica has ever been one of several.
    has_had_peers: bool,
}

/// The state that depends on the [`Ownership`].
#[derive(Debug)]
enum Mode {
    Partitioned,
    Leader(Box<Horizon>),
}

// === impl Scheduler ===

impl Scheduler {
    /// Creates the state machine of a replica. `reminder_retry_time` is the longest time for which
    /// one placement leader holds a lost host, whose reminders must be retried meanwhile.
    pub fn new(ownership: Ownership, reminder_retry_time: SignedDuration) -> Self {
        let mut streams = Streams::default();
        let mode = match ownership {
            Ownership::Partitioned => Mode::Partitioned,
            Ownership::Leader(limits) => {
                streams.avoid_above(limits.sent_per_stream);
                Mode::Leader(Box::new(Horizon::new(limits)))
            }
        };
        Self {
            mode,
            jobs: Jobs::new(Engine::new(reminder_retry_time)),
            streams,
            reconnection_pause: ReconnectionPause::default(),
            workflow_pause: WorkflowPause::default(),
            unsaved_steps: UnsavedSteps::default(),
            leased_until: Timestamp::default(),
            has_had_peers: false,
        }
    }

    /// Makes the state machine return a [`Command::Explain`] for each decision about a job.
    pub fn explain(&mut self) {
        self.jobs.is_explained = true;
    }

    /// Handles one event, and returns the commands that the caller must execute. Ignores the events
    /// of the other [`Ownership`].
    pub fn handle(&mut self, now: Timestamp, event: Event) -> Vec<Command> {
        match event {
            Event::Leased { until } => self.leased_until = until,
            Event::Partition(event) => self.handle_partition(now, event),
            Event::Leader(event) => self.handle_leader(now, event),
            Event::Deleted { name } => {
                self.jobs.delete(&name);
                self.unsaved_steps.remove(&name);
                self.with_horizon(|leader| leader.forget(now, &name));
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
            Event::Lost { stream } => self.lose(now, stream),
        }
        self.settle(now);
        std::mem::take(&mut self.jobs.commands)
    }

    /// Fires due jobs, and returns the commands that the caller must execute.
    ///
    /// Call this each time the duration from [`Scheduler::wait`] has elapsed, even if that duration
    /// is zero several times in a row. Additional calls are harmless.
    pub fn fire_due(&mut self, now: Timestamp) -> Vec<Command> {
        self.workflow_pause.sweep(now);
        if self.is_leased(now) && self.reconnection_pause.end(now).is_none() {
            self.fire_queued(now);
        }
        self.settle(now);
        std::mem::take(&mut self.jobs.commands)
    }

    /// Returns how long the caller may wait for an event before it calls [`Scheduler::fire_due`].
    pub fn wait(&self, now: Timestamp) -> std::time::Duration {
        let due = if let Some(end) = self.reconnection_pause.end(now) {
            Some(end)
        } else if self.is_leased(now)
            && (self.unsaved_steps.has_released() || self.may_finish_collecting())
        {
            Some(now)
        } else if self.is_leased(now) {
            let due = self.jobs.engine.deadline().into_iter();
            due.chain(self.workflow_pause.deadline()).min()
        } else {
            None
        };
        let read = match &self.mode {
            Mode::Partitioned => None,
            Mode::Leader(horizon) => horizon.deadline(),
        };
        let due = due.into_iter().chain(read).min();
        let wait = due.map_or(MAX_WAIT, |due| now.duration_until(due).min(MAX_WAIT));
        wait.try_into().unwrap_or_default()
    }

    /// Forgets the deliveries of jobs that were overwritten or deleted in the meantime. Call this
    /// every few seconds, because a sidecar may never acknowledge such a delivery.
    pub fn sweep(&mut self, now: Timestamp) -> Vec<Command> {
        self.streams.sweep(now);
        let due_of = |name: &str| self.jobs.engine.state(name).map(|(_, due)| due);
        self.unsaved_steps.sweep(now, due_of);
        self.with_horizon(|leader| leader.evict_interrupted(now));
        self.settle(now);
        self.jobs.engine.sweep(now);
        std::mem::take(&mut self.jobs.commands)
    }

    /// Returns the reason why no job can fire, or `None` if due jobs fire.
    pub fn obstacle(&self, now: Timestamp) -> Option<&'static str> {
        match self.mode {
            Mode::Partitioned if self.jobs.engine.is_stopped() => Some("no quorum"),
            Mode::Leader(_) if self.jobs.engine.is_stopped() => Some("not the leader"),
            _ if !self.is_leased(now) => Some("lease expired"),
            _ => None,
        }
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
        if !self.is_leased(now) {
            return None;
        }
        self.jobs.engine.backlog(app, now)
    }

    /// Returns a summary of this replica's jobs for each app and actor type
    /// ([`crate::name::consumer`]). A replica that has lost its lease has no jobs.
    pub fn summaries(&self, now: Timestamp) -> BTreeMap<&str, Summary> {
        if self.jobs.engine.is_stopped() && !self.is_leased(now) {
            return BTreeMap::new();
        }
        self.jobs.engine.summaries(now)
    }

    /// Returns the `limit` jobs that are due first among those that match a namespace and a text,
    /// and the number of further matching jobs.
    pub fn earliest(
        &self,
        search: (&str, &str),
        limit: usize,
        now: Timestamp,
    ) -> (Vec<crate::engine::JobStatus<'_>>, usize) {
        self.jobs.engine.earliest(search, limit, now)
    }

    fn is_leased(&self, now: Timestamp) -> bool {
        now < self.leased_until
    }

    fn may_finish_collecting(&self) -> bool {
        self.streams.is_collecting() && self.jobs.engine.is_loaded()
    }

    fn handle_partition(&mut self, now: Timestamp, event: PartitionEvent) {
        let Mode::Partitioned = self.mode else { return };
        match event {
            PartitionEvent::Quorum { quorum, revision } => {
                self.has_had_peers |= quorum.hosts.len() > 1;
                self.jobs.engine.load(quorum.clone());
                self.streams.set_quorum(quorum);
                self.unsaved_steps.begin_load(revision);
                if self.has_had_peers {
                    // During the pause of the previous change, no replica has sent another step.
                    if self.reconnection_pause.end(now).is_none() {
                        self.workflow_pause.record_change(now, revision);
                    }
                    self.reconnection_pause.start(now);
                    self.workflow_pause.begin_load(now);
                    self.jobs.engine.excuses.record_change(now);
                } else {
                    self.jobs.engine.excuses.record_load(now, revision);
                }
            }
            PartitionEvent::QuorumLost => self.jobs.engine.stop(),
            PartitionEvent::Put(job) => {
                let name = job.name.clone();
                let revision = job.revision;
                self.jobs.put(job);
                if let Some((_, due)) = self.jobs.engine.state(&name) {
                    self.workflow_pause.loaded(&name, revision, due);
                    if due <= now {
                        self.unsaved_steps.loaded(&name, revision);
                    }
                }
            }
            PartitionEvent::Loaded => {
                self.jobs.engine.finish_load();
                self.workflow_pause.finish_load(now);
                self.unsaved_steps.finish_load();
            }
            PartitionEvent::Restore(restore) => self.jobs.engine.set_restore(restore),
        }
    }

    fn handle_leader(&mut self, now: Timestamp, event: LeaderEvent) {
        let Mode::Leader(_) = self.mode else { return };
        if let LeaderEvent::Elected { is_first: false } = event {
            // A leader reads its jobs gradually, so this pause runs for its full time.
            self.workflow_pause.begin_load(now);
            self.jobs.engine.excuses.record_change(now);
        }
        self.with_horizon(|leader| leader.handle(now, event));
    }

    /// Runs `update` only with [`Ownership::Leader`].
    fn with_horizon(&mut self, update: impl FnOnce(&mut Leader<'_>)) {
        if let Mode::Leader(horizon) = &mut self.mode {
            update(&mut Leader {
                horizon,
                jobs: &mut self.jobs,
                streams: &self.streams,
            });
        }
    }

    fn count_streams(&mut self, now: Timestamp, consumers: &BTreeSet<String>) {
        self.with_horizon(|leader| leader.count_streams(now, consumers.iter().map(String::as_str)));
    }

    fn fire_queued(&mut self, now: Timestamp) {
        for _ in 0..MAX_FIRED_PER_BATCH {
            let released = self.workflow_pause.release(now);
            let Some(trigger) = released.or_else(|| self.unsaved_steps.release()) else {
                break;
            };
            if trigger.is_obsolete() {
                self.execute(now, Output::Abandoned(trigger));
            } else {
                self.deliver(now, trigger);
            }
        }
        for _ in 0..MAX_FIRED_PER_BATCH {
            let Some(trigger) = self.jobs.engine.next_due(now) else {
                if self.may_finish_collecting() && !self.unsaved_steps.has_released() {
                    self.streams.finish_collecting(now);
                }
                return;
            };
            self.with_horizon(|leader| {
                leader.set_stage(now, &trigger.version.name, Stage::Throttled);
            });
            self.deliver(now, trigger);
        }
    }

    fn deliver(&mut self, now: Timestamp, trigger: Trigger) {
        let Version { name, revision } = trigger.version.clone();
        let Some(trigger) = self.workflow_pause.admit(now, trigger) else {
            // A step is paused because it may be running.
            self.unsaved_steps.add(&name, revision);
            return self.jobs.explain(&name, Decision::Paused);
        };
        let Some(trigger) = self.unsaved_steps.admit_event(now, trigger) else {
            self.with_horizon(|leader| leader.set_stage(now, &name, Stage::AwaitsTurn));
            return self.jobs.explain(&name, Decision::AwaitsTurn);
        };
        match self.unsaved_steps.admit(now, trigger) {
            Some(trigger) => self.streams.deliver(now, trigger),
            None => self.jobs.explain(&name, Decision::AwaitsStep),
        }
    }

    fn written(&mut self, now: Timestamp, write: Write, result: WriteResult) {
        let name = write.version.name.clone();
        let decision = Decision::after_write(write.change, &result);
        let stored_due = match (write.change, &result) {
            (Change::Count { due, .. }, WriteResult::Applied { .. }) => Some(due),
            _ => None,
        };
        let next = self.jobs.engine.written(write, result);
        self.jobs.explain(&name, decision);
        match next {
            Some(next) => self.write(now, next),
            // The other writer has stored a position that this replica does not know.
            None if decision == Decision::ProgressModified => {
                self.with_horizon(|leader| leader.reload(now, &name));
            }
            None => self.with_horizon(|leader| leader.track(now, &name, stored_due)),
        }
    }

    /// Requests a write. A tick that is already late is indexed at the present time, so that a job
    /// with many missed ticks takes turns with the other due jobs of its queue.
    fn write(&mut self, now: Timestamp, mut write: Write) {
        if let Change::Count { due, .. } = &mut write.change {
            *due = now.max(*due);
        }
        self.jobs.commands.push(Command::Write(write));
    }

    fn open(&mut self, now: Timestamp, stream: StreamId, subscription: Subscription) {
        match self.streams.open(now, stream, subscription) {
            Ok(consumers) => {
                for consumer in &consumers {
                    self.jobs.engine.release(consumer);
                }
                self.count_streams(now, &consumers);
            }
            Err(error) => self.jobs.commands.push(Command::Reject { stream, error }),
        }
    }

    fn lose(&mut self, now: Timestamp, stream: StreamId) {
        let consumers = self.streams.close(now, stream);
        self.count_streams(now, &consumers);
        for consumer in consumers {
            self.jobs.engine.excuses.record_lost_host(now, consumer);
        }
    }

    /// Processes the outputs of the streams until they produce no more. Then requests the reads
    /// that the horizon needs.
    fn settle(&mut self, now: Timestamp) {
        loop {
            for name in self.jobs.engine.take_removed() {
                self.streams.cancel_reservation(now, &name);
            }
            let outputs = self.streams.take_outputs();
            if outputs.is_empty() {
                return self.with_horizon(|leader| leader.request_reads(now));
            }
            for output in outputs {
                self.execute(now, output);
            }
        }
    }

    /// Returns false if the job has changed, the replica has stopped firing, or the job's workflow
    /// was paused while the trigger waited at a gate.
    fn may_send(&self, now: Timestamp, trigger: &Trigger) -> bool {
        self.is_leased(now)
            && self.jobs.engine.is_deliverable(trigger)
            && !self.workflow_pause.applies_to(now, trigger)
    }

    fn execute(&mut self, now: Timestamp, output: Output) {
        match output {
            Output::Send {
                stream,
                id,
                trigger,
            } if !self.may_send(now, &trigger) => {
                self.streams
                    .acknowledge(now, stream, id, Outcome::Undeliverable);
            }
            Output::Send {
                stream,
                id,
                trigger,
            } => {
                self.with_horizon(|leader| {
                    leader.set_stage(now, &trigger.version.name, Stage::Sent);
                });
                self.unsaved_steps.send(now, &trigger);
                self.jobs.commands.push(Command::Send {
                    stream,
                    id,
                    trigger,
                });
            }
            Output::Resolved {
                trigger,
                stream,
                outcome,
                latency,
            } => {
                self.resolve(now, &trigger, stream, outcome);
                self.jobs.commands.push(Command::Count {
                    target: TargetType::of(trigger.consumer()),
                    outcome,
                    latency,
                });
            }
            Output::Throttled(name) => self.jobs.explain(&name, Decision::Throttled),
            Output::Abandoned(trigger) => {
                self.jobs.engine.abandon(&trigger);
                self.jobs.explain(&trigger.version.name, Decision::Obsolete);
            }
            Output::Gate(metric) => self.jobs.commands.push(Command::Gate(metric)),
        }
    }

    fn resolve(
        &mut self,
        now: Timestamp,
        trigger: &Trigger,
        stream: Option<StreamId>,
        outcome: Outcome,
    ) {
        let name = &trigger.version.name;
        if stream.is_some_and(|stream| !self.streams.is_open(stream)) {
            self.workflow_pause.pause_instance(now, trigger);
        }
        self.unsaved_steps.resolve(now, name, outcome);
        let was_current = self.jobs.is_explained && self.jobs.engine.is_in_flight(trigger);
        if let Some(write) = self.jobs.engine.resolve(now, trigger, outcome) {
            self.write(now, write);
        }
        if was_current {
            self.jobs
                .explain(name, self.decision(name, stream, outcome));
        } else {
            self.jobs.explain(name, Decision::Obsolete);
        }
        self.with_horizon(|leader| leader.track(now, name, None));
        if outcome == Outcome::Undeliverable && self.streams.is_served(trigger.consumer()) {
            self.jobs.engine.release(trigger.consumer());
        }
    }

    /// Returns what the engine has done with the outcome of a job's current delivery.
    fn decision(&self, name: &str, stream: Option<StreamId>, outcome: Outcome) -> Decision {
        let Some(stream) = stream else {
            return Decision::NoStream;
        };
        let failures = self.jobs.engine.snapshot(name).map(|job| job.failures);
        match outcome {
            Outcome::Success => Decision::Succeeded(stream),
            // The count starts again with the next tick.
            Outcome::Failed if failures == Some(0) => Decision::GaveUp(stream),
            Outcome::Failed => Decision::Retried(stream),
            Outcome::Undeliverable if self.streams.is_open(stream) => Decision::Withheld,
            Outcome::Undeliverable => Decision::StreamClosed(stream),
        }
    }
}
