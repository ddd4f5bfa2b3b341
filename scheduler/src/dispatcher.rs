//! The task that owns the in-memory jobs and the sidecar streams. The task passes events to the
//! state machine in `trilby-scheduler-core` and executes the resulting commands.

mod handle;
pub(crate) mod listing;
mod log;
mod mailbox;

use std::{collections::HashMap, mem::ManuallyDrop, sync::Arc, time::Duration};

use jiff::SignedDuration;
use tokio::{
    sync::mpsc::{self, UnboundedReceiver, UnboundedSender},
    time::{Instant, sleep},
};
use tracing::Level;
use trilby_k8s::PodEvents;
use trilby_model::NamespacedName;
use trilby_runtime::{chain, now};
use trilby_scheduler_core::{
    Command, Event, LeaderEvent, Outcome, Ownership, Scheduler, StreamId, Write, backlog::Share,
    horizon::Read,
};

pub(crate) use self::handle::{DispatcherHandle, JobStream};
use self::{
    handle::Message,
    mailbox::{Delivered, Mailbox},
};
use crate::{events, metrics::Metrics};

/// Maximum number of messages to handle before checking for due jobs again.
const BATCH_SIZE: usize = 256;
/// Base interval at which jobs are counted and obsolete deliveries are swept. It grows by
/// [`COUNT_INTERVAL_PER_JOB`] for each job, so that counting takes about 0.1% of the time.
const COUNT_INTERVAL: Duration = Duration::from_secs(2);
const COUNT_INTERVAL_PER_JOB: Duration = Duration::from_micros(200);

/// The task that tracks jobs and streams and delivers each job when it is due.
#[derive(Debug)]
pub(crate) struct Dispatcher {
    /// The dispatcher is dropped only when the process exits. Freeing a million jobs would delay the
    /// handover to the other replicas by seconds.
    scheduler: ManuallyDrop<Scheduler>,
    messages: UnboundedReceiver<Message>,
    streams: HashMap<StreamId, Arc<Mailbox>>,
    writes: UnboundedSender<Write>,
    ownership: Ownership,
    /// The destination of the reads of the latest term. It is closed when that term ends.
    reads: Option<UnboundedSender<Read>>,
    metrics: Metrics,
    pod_events: PodEvents,
}

// === impl Dispatcher ===

impl Dispatcher {
    /// Returns a new dispatcher, a handle for sending it events, and a receiver for the writes that
    /// it requests. The dispatcher does nothing until [`Self::run`] is called.
    pub(crate) fn new(
        ownership: Ownership,
        reminder_retry_time: SignedDuration,
        metrics: Metrics,
        pod_events: PodEvents,
    ) -> (Self, DispatcherHandle, UnboundedReceiver<Write>) {
        let (sender, messages) = mpsc::unbounded_channel();
        let (writes, written) = mpsc::unbounded_channel();
        let mut scheduler = Scheduler::new(ownership, reminder_retry_time);
        if tracing::enabled!(Level::DEBUG) {
            scheduler.explain();
        }
        let dispatcher = Self {
            scheduler: ManuallyDrop::new(scheduler),
            messages,
            streams: HashMap::new(),
            writes,
            ownership,
            reads: None,
            metrics,
            pod_events,
        };
        (dispatcher, DispatcherHandle::new(sender), written)
    }

    /// Returns a dispatcher whose writes are discarded, and its handle.
    #[cfg(test)]
    pub(crate) fn for_tests(ownership: Ownership) -> (Self, DispatcherHandle) {
        let (dispatcher, handle, _) = Self::new(
            ownership,
            SignedDuration::ZERO,
            Metrics::default(),
            PodEvents::default(),
        );
        (dispatcher, handle)
    }

    /// Handles events and delivers jobs when they are due.
    pub(crate) async fn run(mut self) -> ! {
        let mut batch = Vec::with_capacity(BATCH_SIZE);
        let mut next_count = Instant::now();
        let mut obstacles = log::Obstacles::default();
        loop {
            let wait = self.scheduler.wait(now());
            tokio::select! {
                biased;
                _ = self.messages.recv_many(&mut batch, BATCH_SIZE) => {}
                () = sleep(wait) => {}
            }
            for message in batch.drain(..) {
                self.handle(message);
            }
            let time = now();
            obstacles.observe(self.scheduler.obstacle(time));
            let commands = self.scheduler.fire_due(time);
            self.execute(commands);
            if next_count <= Instant::now() {
                self.sweep();
                next_count =
                    Instant::now() + COUNT_INTERVAL + COUNT_INTERVAL_PER_JOB * self.count();
            }
        }
    }

    /// Frees the deliveries of overwritten and deleted jobs. Otherwise, they would accumulate on a
    /// stream that its sidecar does not read or acknowledge.
    fn sweep(&mut self) {
        let mut commands = self.scheduler.sweep(now());
        for (&stream, mailbox) in &self.streams {
            for id in mailbox.remove_obsolete() {
                let outcome = Outcome::Undeliverable;
                let event = Event::Acknowledged {
                    stream,
                    id,
                    outcome,
                };
                commands.extend(self.scheduler.handle(now(), event));
            }
        }
        self.execute(commands);
    }

    /// Updates the job count metrics and returns the total number of jobs. A leader has only some
    /// jobs in memory, so its store counts them instead.
    fn count(&self) -> u32 {
        if let Ownership::Leader(_) = self.ownership {
            return 0;
        }
        let summaries = self.scheduler.summaries(now());
        let jobs = summaries
            .values()
            .flat_map(|summary| summary.jobs.values())
            .sum();
        self.metrics.stored.set(summaries);
        jobs
    }

    fn backlog(&mut self, app: &NamespacedName) -> Option<Share> {
        let now = now();
        let commands = self.scheduler.fire_due(now);
        self.execute(commands);
        self.scheduler.backlog(app, now)
    }

    fn handle(&mut self, message: Message) {
        let event = match message {
            Message::Event(event, _room) => event,
            Message::Elected { reads, is_first } => {
                self.reads = Some(reads);
                LeaderEvent::Elected { is_first }.into()
            }
            Message::Consumers(sender) => {
                let _ = sender.send(self.scheduler.consumers().map(str::to_owned).collect());
                return;
            }
            Message::List(search, sender) => {
                // The client may have given up.
                let _ = sender.send(listing::list(&self.scheduler, &search));
                return;
            }
            Message::Backlog(app, sender, _room) => {
                let _ = sender.send(self.backlog(&app));
                return;
            }
            Message::Open(stream, subscription, deliveries) => {
                self.streams.insert(stream, deliveries);
                Event::Opened {
                    stream,
                    subscription,
                }
            }
        };
        if let Event::Closed { stream } | Event::Lost { stream } = &event {
            self.streams.remove(stream);
        }
        let commands = self.scheduler.handle(now(), event);
        self.execute(commands);
        self.metrics.streams(self.scheduler.streams());
    }

    fn execute(&mut self, commands: Vec<Command>) {
        for command in commands {
            match command {
                Command::Write(write) => {
                    let _ = self.writes.send(write);
                }
                Command::Read(read) => {
                    // If the term has just ended, the read must stay unanswered.
                    let _ = self.reads.as_ref().map(|reads| reads.send(read));
                }
                Command::Send {
                    stream,
                    id,
                    trigger,
                } => self.deliver(stream, Ok((id, trigger))),
                Command::Reject { stream, error } => self.deliver(stream, Err(error)),
                Command::Skip { name, error } => {
                    self.metrics.invalid_job();
                    events::job_invalid(&self.pod_events, &name, &chain(&error));
                }
                Command::Count {
                    target,
                    outcome,
                    latency,
                } => self.metrics.delivery(target, outcome, latency),
                Command::Gate(gate) => self.metrics.gate(gate),
                Command::Explain(explanation) => log::decision(&explanation),
            }
        }
    }

    fn deliver(&self, stream: StreamId, delivered: Delivered) {
        if let Some(mailbox) = self.streams.get(&stream) {
            mailbox.push(delivered);
        }
    }
}
