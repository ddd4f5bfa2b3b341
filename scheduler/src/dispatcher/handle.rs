//! The handles through which other tasks reach the dispatcher.

use std::{
    collections::HashSet,
    sync::{
        Arc,
        atomic::{AtomicI64, AtomicU64, Ordering},
    },
};

use jiff::Timestamp;
use tokio::sync::{
    OwnedSemaphorePermit, Semaphore,
    mpsc::{self, UnboundedReceiver, UnboundedSender},
    oneshot,
};
use trilby_model::{
    NamespacedName,
    job_list::{JobList, JobSearch},
};
use trilby_runtime::now;
use trilby_scheduler_core::{
    Event, Outcome, StreamId, Subscription, Trigger, backlog::Share, engine::Delivery,
    horizon::Read, streams::SubscriptionError,
};

use super::mailbox::Mailbox;

/// Maximum number of unhandled events per event source.
const MAX_UNHANDLED: usize = 1024;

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
pub(super) enum Message {
    Event(Event, Option<OwnedSemaphorePermit>),
    Open(StreamId, Subscription, Arc<Mailbox>),
    Elected {
        reads: UnboundedSender<Read>,
        is_first: bool,
    },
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
    is_lost: bool,
}

// === impl DispatcherHandle ===

impl DispatcherHandle {
    pub(super) fn new(messages: UnboundedSender<Message>) -> Self {
        Self {
            messages,
            room: Arc::new(Semaphore::new(MAX_UNHANDLED)),
            streams: Arc::default(),
            leased_until: Arc::default(),
        }
    }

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
    /// answer until it sends `LeaderEvent::Resigned`. `is_first` is true if the store has never had a
    /// leader.
    pub(crate) fn elected(&self, is_first: bool) -> UnboundedReceiver<Read> {
        let (reads, receiver) = mpsc::unbounded_channel();
        let _ = self.messages.send(Message::Elected { reads, is_first });
        receiver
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
        tracing::debug!(
            stream = id.0,
            namespace = subscription.namespace,
            app_id = subscription.app_id,
            accepts = ?subscription.accept,
            actor_types = subscription.actor_types.join(","),
            "opened job stream"
        );
        let deliveries = Arc::<Mailbox>::default();
        let _ = self
            .messages
            .send(Message::Open(id, subscription, Arc::clone(&deliveries)));
        JobStream {
            id,
            dispatcher: self.source(),
            deliveries,
            is_lost: false,
        }
    }
}

// === impl JobStream ===

impl JobStream {
    /// Records that the sidecar is unreachable, so placement may hold its actors.
    pub(crate) fn mark_lost(&mut self) {
        self.is_lost = true;
    }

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
        if delivery.is_some() {
            let job = &*trigger.version.name;
            tracing::debug!(job, stream = self.id.0, due = %trigger.due, "sent job");
        } else {
            self.acknowledge(id, Outcome::Undeliverable, None);
        }
        delivery
    }

    /// Reserves room for one acknowledgment. Waits if this stream has too many unhandled events.
    pub(crate) async fn reserve(&self) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.dispatcher.room).acquire_owned().await.ok()
    }

    /// Reports the outcome of a delivery to the dispatcher. Without `room` from [`Self::reserve`],
    /// the event does not count against the limit on unhandled events.
    pub(crate) fn acknowledge(
        &self,
        id: u64,
        outcome: Outcome,
        room: Option<OwnedSemaphorePermit>,
    ) {
        let stream = self.id;
        let event = Event::Acknowledged {
            stream,
            id,
            outcome,
        };
        let _ = self.dispatcher.messages.send(Message::Event(event, room));
    }
}

impl Drop for JobStream {
    fn drop(&mut self) {
        tracing::debug!(stream = self.id.0, "closed job stream");
        let stream = self.id;
        self.dispatcher.send_now(if self.is_lost {
            Event::Lost { stream }
        } else {
            Event::Closed { stream }
        });
    }
}
