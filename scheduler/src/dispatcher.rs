//! The task that owns the in-memory jobs and the sidecar streams. The task passes events to the
//! state machine in `trilby-scheduler-core` and executes the resulting commands.

pub(crate) mod listing;
mod mailbox;

use std::{
    collections::{HashMap, HashSet},
    convert::Infallible,
    mem::ManuallyDrop,
    sync::{
        Arc,
        atomic::{AtomicI64, AtomicU64, Ordering},
    },
    time::Duration,
};

use jiff::{SignedDuration, Timestamp};
use tokio::{
    sync::{
        OwnedSemaphorePermit, Semaphore,
        mpsc::{self, UnboundedReceiver, UnboundedSender},
        oneshot,
    },
    time::{Instant, sleep},
};
use trilby_k8s::PodEvents;
use trilby_model::{
    NamespacedName,
    job_list::{JobList, JobSearch},
};
use trilby_runtime::{chain, now};
use trilby_scheduler_core::{
    Command, Event, LeaderEvent, Outcome, Ownership, Scheduler, StreamId, Subscription, Trigger,
    Write, backlog::Share, engine::Delivery, horizon::Read, streams::SubscriptionError,
};

use self::mailbox::{Delivered, Mailbox};
use crate::{events, metrics::Metrics};

/// Maximum number of unhandled events per event source.
const MAX_UNHANDLED: usize = 1024;
/// Maximum number of messages to handle before checking for due jobs again.
const BATCH_SIZE: usize = 256;
/// Base interval at which jobs are counted and obsolete deliveries are swept. It grows by
/// [`COUNT_INTERVAL_PER_JOB`] for each job, so that counting takes about 0.1% of the time.
const COUNT_INTERVAL: Duration = Duration::from_secs(2);
const COUNT_INTERVAL_PER_JOB: Duration = Duration::from_micros(200);

/// A handle for sending events to the dispatcher. A handle and its clones form one event source.
/// Sending waits while that source has too many unhandled events.
#[derive(Clone, Debug)]
pub(crate) struct DispatcherHandle {
    messages: UnboundedSender<Message>,
    room: Arc<Semaphore>,
    streams: Arc<AtomicU64>,
    /// Expiry time of this replica's lease, in Unix milliseconds.
    leased_until: Arc<AtomicI64>,
}

#[derive(Debug)]
enum Message {
    Event(Event, Option<OwnedSemaphorePermit>),
    Open(StreamId, Subscription, Arc<Mailbox>),
    Elected(UnboundedSender<Read>),
    Consumers(oneshot::Sender<HashSet<String>>),
    List(JobSearch, oneshot::Sender<JobList>),
    Backlog(
        NamespacedName,
        oneshot::Sender<Option<Share>>,
        OwnedSemaphorePermit,
    ),
}

/// A stream of due jobs for one sidecar. Dropping it closes the stream.
#[derive(Debug)]
pub(crate) struct JobStream {
    id: StreamId,
    dispatcher: DispatcherHandle,
    deliveries: Arc<Mailbox>,
}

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

// === impl DispatcherHandle ===

impl DispatcherHandle {
    /// Returns a new event source with its own limit on unhandled events.
    #[must_use]
    pub(crate) fn source(&self) -> Self {
        let room = Arc::new(Semaphore::new(MAX_UNHANDLED));
        Self {
            room,
            ..self.clone()
        }
    }

    /// Sends an event. Waits first if this source has too many unhandled events.
    pub(crate) async fn send(&self, event: impl Into<Event>) {
        let room = Arc::clone(&self.room).acquire_owned().await;
        let _ = self.messages.send(Message::Event(event.into(), room.ok()));
    }

    /// Sends an event immediately, ignoring the limit on unhandled events.
    pub(crate) fn send_now(&self, event: impl Into<Event>) {
        // Sending fails only if the dispatcher has stopped, so the process is about to exit.
        let _ = self.messages.send(Message::Event(event.into(), None));
    }

    /// Reports that the replica may fire jobs until this time.
    pub(crate) fn leased(&self, until: Timestamp) {
        self.leased_until
            .store(until.as_millisecond(), Ordering::Relaxed);
        self.send_now(Event::Leased { until });
    }

    /// Reports that this replica has become the only leader. Returns the reads that the store must
    /// answer until it sends [`LeaderEvent::Resigned`].
    pub(crate) fn elected(&self) -> UnboundedReceiver<Read> {
        let (sender, reads) = mpsc::unbounded_channel();
        let _ = self.messages.send(Message::Elected(sender));
        reads
    }

    /// Returns the name prefix of each app and actor type whose jobs a stream accepts.
    pub(crate) async fn consumers(&self) -> HashSet<String> {
        let (sender, consumers) = oneshot::channel();
        let _ = self.messages.send(Message::Consumers(sender));
        consumers.await.unwrap_or_default()
    }

    /// Returns the jobs that match `search`, or `None` if the process is about to exit.
    pub(crate) async fn list(&self, search: JobSearch) -> Option<JobList> {
        let (sender, list) = oneshot::channel();
        let _ = self.messages.send(Message::List(search, sender));
        list.await.ok()
    }

    /// Returns this replica's share of an app's backlog, or `None` if the count could be too low.
    /// Waits first if this source has too many unhandled events.
    pub(crate) async fn backlog(&self, app: NamespacedName) -> Option<Share> {
        let room = Arc::clone(&self.room).acquire_owned().await.ok()?;
        let (sender, share) = oneshot::channel();
        let _ = self.messages.send(Message::Backlog(app, sender, room));
        share.await.ok()?
    }

    /// Opens a stream of the due jobs that match a subscription.
    pub(crate) fn open(&self, subscription: Subscription) -> JobStream {
        let id = StreamId(self.streams.fetch_add(1, Ordering::Relaxed));
        let deliveries = Arc::<Mailbox>::default();
        let _ = self
            .messages
            .send(Message::Open(id, subscription, Arc::clone(&deliveries)));
        JobStream {
            id,
            dispatcher: self.source(),
            deliveries,
        }
    }
}

// === impl JobStream ===

impl JobStream {
    /// Returns the next due job and its delivery ID. This method is cancel safe.
    ///
    /// # Errors
    /// Returns an error if the dispatcher rejects the subscription.
    pub(crate) async fn next(&self) -> Result<(u64, Trigger), SubscriptionError> {
        self.deliveries.pop().await
    }

    /// Returns the message for a job from [`Self::next`]. Call this only when the message can be
    /// sent.
    ///
    /// Returns `None` and completes the delivery if the job has been deleted or overwritten in the
    /// meantime, or if another replica may now own it.
    pub(crate) fn claim(&self, id: u64, trigger: &Trigger) -> Option<Delivery> {
        let leased_until = self.dispatcher.leased_until.load(Ordering::Relaxed);
        let is_leased = now().as_millisecond() < leased_until;
        let delivery = is_leased.then(|| trigger.delivery()).flatten();
        if delivery.is_none() {
            self.dispatcher.send_now(Event::Acknowledged {
                stream: self.id,
                id,
                outcome: Outcome::Undeliverable,
            });
        }
        delivery
    }

    /// Reports the outcome of a delivery to the dispatcher.
    pub(crate) async fn acknowledge(&self, id: u64, outcome: Outcome) {
        let stream = self.id;
        let event = Event::Acknowledged {
            stream,
            id,
            outcome,
        };
        self.dispatcher.send(event).await;
    }
}

impl Drop for JobStream {
    fn drop(&mut self) {
        self.dispatcher.send_now(Event::Closed { stream: self.id });
    }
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
        let handle = DispatcherHandle {
            messages: sender,
            room: Arc::new(Semaphore::new(MAX_UNHANDLED)),
            streams: Arc::default(),
            leased_until: Arc::default(),
        };
        let dispatcher = Self {
            scheduler: ManuallyDrop::new(Scheduler::new(ownership, reminder_retry_time)),
            messages,
            streams: HashMap::new(),
            writes,
            ownership,
            reads: None,
            metrics,
            pod_events,
        };
        (dispatcher, handle, written)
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
    pub(crate) async fn run(mut self) -> Infallible {
        let mut batch = Vec::with_capacity(BATCH_SIZE);
        let mut next_count = Instant::now();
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
            let commands = self.scheduler.fire_due(now());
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
            Message::Elected(reads) => {
                self.reads = Some(reads);
                LeaderEvent::Elected.into()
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
        if let Event::Closed { stream } = &event {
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
            }
        }
    }

    fn deliver(&self, stream: StreamId, delivered: Delivered) {
        if let Some(mailbox) = self.streams.get(&stream) {
            mailbox.push(delivered);
        }
    }
}
