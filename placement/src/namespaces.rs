//! Tracks the open namespaces and registers streams in them.

use std::{
    collections::{BTreeSet, HashMap},
    net::IpAddr,
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use tokio::{
    sync::{Notify, Semaphore, mpsc, oneshot},
    task::{JoinError, JoinSet},
    time::Instant,
};
use tokio_util::sync::CancellationToken;
use tonic::Status;
use trilby_k8s::PodEvents;
use trilby_placement_core::{Counts, Event, Host, Namespace, Now, Roster, StateTables, StreamId};
use trilby_runtime::LoopMonitor;

use crate::{
    actor_types::{ActorTypes, TypesQuota},
    namespace::Task,
    pods::PodEvent,
    send_queue::SendQueue,
    shared::{Config, Message, OpenNamespace, Registry, SettledTable, Shared},
};

/// The set of open namespaces. Clones share the same set.
///
/// Each namespace runs in its own task, so that namespaces do not delay each other. A namespace
/// stays open while it has a stream or a held (unreachable) host. When the namespace closes, its
/// state is dropped.
#[derive(Clone, Debug)]
pub struct Namespaces {
    shared: Arc<Shared>,
    /// Passes the task of each newly opened namespace to the [`Supervisor`].
    tasks: mpsc::UnboundedSender<Task>,
}

/// Runs the task of each namespace. Created by [`Namespaces::new`].
#[derive(Debug)]
pub struct Supervisor {
    queue: mpsc::UnboundedReceiver<Task>,
    monitor: LoopMonitor,
    events: PodEvents,
}

/// The registration of a stream in its namespace. Dropping it removes the stream from the
/// namespace.
#[derive(Debug)]
pub(crate) struct Membership {
    namespaces: Namespaces,
    namespace: String,
    stream: StreamId,
    mailbox: mpsc::UnboundedSender<Message>,
    permits: Arc<Semaphore>,
    types: ActorTypes,
    /// The host name in the first message, if it matches the client's IP address.
    verified_name: Option<String>,
    is_lost: bool,
}

/// The maximum number of messages from one stream that can wait for the namespace's task. At this
/// limit, the stream is no longer read.
const MAX_PENDING_MESSAGES: usize = 4;
/// How long a new leader waits for the hosts of the previous leader. Sidecars normally reconnect
/// immediately. If they first try a replica that has exited, they reconnect within 750 ms.
const WARM_UP_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a new leader waits for hosts if it does not know the previous leader's hosts. This
/// happens, for example, after a majority of the replicas has restarted.
const UNKNOWN_HOSTS_TIMEOUT: Duration = Duration::from_millis(750);

// === impl Namespaces ===

impl Namespaces {
    /// Creates an empty set of namespaces, and the supervisor that runs their tasks.
    pub fn new(config: Config) -> (Self, Supervisor) {
        let (tasks, queue) = mpsc::unbounded_channel();
        let shared = Shared {
            config,
            registry: Mutex::default(),
            table_settled: Notify::new(),
            pods: Mutex::default(),
            types: TypesQuota::default(),
        };
        let supervisor = Supervisor {
            queue,
            monitor: LoopMonitor::default(),
            events: PodEvents::default(),
        };
        (
            Self {
                shared: Arc::new(shared),
                tasks,
            },
            supervisor,
        )
    }

    pub(crate) fn config(&self) -> &Config {
        &self.shared.config
    }

    #[cfg(test)]
    pub(crate) fn shared(&self) -> Arc<Shared> {
        Arc::clone(&self.shared)
    }

    /// Registers a stream in its namespace. The namespace comes from the stream's first message.
    pub(crate) fn join(&self, host: Host, queue: Arc<SendQueue>) -> Result<Membership, Status> {
        let namespace = host.namespace.clone();
        let mut types = ActorTypes::default();
        self.shared.types.reserve(&mut types, &host)?;
        let verified_name = host.is_verified.then(|| host.name.clone());
        let mut registry = self.shared.registry.lock();
        if registry.stopped {
            return Err(shutting_down());
        }
        let stream = StreamId(registry.streams);
        registry.streams += 1;
        let mut open = registry.open.remove(&namespace).unwrap_or_else(|| {
            let core = self.new_namespace(&registry);
            self.start_task(&registry, &namespace, core)
        });
        open.streams += 1;
        let mailbox = open.mailbox.clone();
        registry.open.insert(namespace.clone(), open);
        // Sent while the registry is locked, so that the namespace cannot be closed in between.
        let _ = mailbox.send(Message::Opened {
            stream,
            host,
            queue,
        });
        drop(registry);
        let permits = Arc::new(Semaphore::new(MAX_PENDING_MESSAGES));
        Ok(Membership {
            namespaces: self.clone(),
            namespace,
            stream,
            mailbox,
            permits,
            types,
            verified_name,
            is_lost: false,
        })
    }

    fn new_namespace(&self, registry: &Registry) -> Namespace {
        let settings = self.config().settings;
        let until = registry.unknown_hosts_until;
        match until.and_then(|until| until.checked_duration_since(Instant::now())) {
            Some(wait) => Namespace::with_unknown_hosts(settings, wait),
            None => Namespace::new(settings),
        }
    }

    /// Starts the task of a namespace. `core` is the namespace's state machine, and its clock
    /// starts at zero.
    fn start_task(&self, registry: &Registry, namespace: &str, core: Namespace) -> OpenNamespace {
        let (mailbox, messages) = mpsc::unbounded_channel();
        if let Some(addresses) = registry.terminating.get(namespace) {
            let _ = mailbox.send(terminating_message(addresses));
        }
        let shared = Arc::clone(&self.shared);
        let task = Task::new(namespace.into(), registry.epoch, core, shared, messages);
        // The supervisor runs as long as the process.
        let _ = self.tasks.send(task);
        OpenNamespace {
            mailbox,
            streams: 0,
        }
    }

    /// Removes a stream from its namespace. Does nothing if this replica has lost leadership since
    /// the stream was opened. Such a stream belongs to an earlier task.
    fn leave(&self, member: &Membership) {
        let mut registry = self.shared.registry.lock();
        let stream = member.stream;
        let open = registry.open.get_mut(&member.namespace);
        if let Some(open) = open.filter(|open| open.mailbox.same_channel(&member.mailbox)) {
            open.streams -= 1;
            let is_lost = member.is_lost;
            let _ = open.mailbox.send(Message::Ended { stream, is_lost });
        }
    }

    /// Records a pod event. Only pods that have a sidecar are watched.
    pub(crate) fn handle_pod_event(&self, event: PodEvent) {
        let mut pods = self.shared.pods.lock();
        let terminating = pods.handle_event(event).then(|| pods.terminating());
        let identified = pods.take_identified();
        drop(pods);
        if let Some(terminating) = terminating {
            self.set_terminating(terminating);
        }
        let registry = self.shared.registry.lock();
        for (namespace, event) in identified {
            if let Some(open) = registry.open.get(&namespace) {
                let _ = open.mailbox.send(Message::Event(event));
            }
        }
    }

    /// Sets the addresses of pods that are being deleted, and notifies each namespace whose
    /// addresses changed.
    fn set_terminating(&self, terminating: HashMap<String, Arc<BTreeSet<IpAddr>>>) {
        let mut registry = self.shared.registry.lock();
        let before = std::mem::replace(&mut registry.terminating, terminating);
        let none = Arc::default();
        for (namespace, open) in &registry.open {
            let addresses = registry.terminating.get(namespace).unwrap_or(&none);
            if addresses != before.get(namespace).unwrap_or(&none) {
                let _ = open.mailbox.send(terminating_message(addresses));
            }
        }
    }

    /// Starts accepting streams as the new leader. Also opens each namespace that the previous
    /// leader had. The hosts in these namespaces then keep their actors until they reconnect.
    pub(crate) fn take_over(&self, roster: &Roster) {
        let settings = self.config().settings;
        let mut registry = self.shared.registry.lock();
        registry.stopped = false;
        registry.unknown_hosts_until =
            (roster.count() == 0).then(|| Instant::now() + UNKNOWN_HOSTS_TIMEOUT);
        for (namespace, table) in roster.tables() {
            tracing::debug!(
                namespace,
                knows_table = table.is_some(),
                "took over namespace"
            );
            let core = match table {
                Some(table) => {
                    let lease_of = |name: &str| self.shared.lease_of(namespace, name);
                    Namespace::with_table(settings, table, lease_of, Now::ZERO, WARM_UP_TIMEOUT)
                }
                None => Namespace::with_unknown_hosts(settings, WARM_UP_TIMEOUT),
            };
            let open = self.start_task(&registry, namespace, core);
            registry.open.insert(namespace.into(), open);
        }
    }

    /// Waits for tables that have to be replicated, and returns them by namespace.
    pub(crate) async fn unreplicated_tables(&self) -> HashMap<String, SettledTable> {
        loop {
            let tables = std::mem::take(&mut self.shared.registry.lock().unreplicated);
            if !tables.is_empty() {
                return tables;
            }
            self.shared.table_settled.notified().await;
        }
    }

    /// Closes all streams immediately with this status, and rejects new streams.
    pub fn stop(&self, status: &Status) {
        let mut registry = self.shared.registry.lock();
        registry.stopped = true;
        registry.epoch += 1;
        registry.unreplicated.clear();
        let none = Counts {
            runtimes: 0,
            actor_runtimes: Some(0),
        };
        for (namespace, open) in registry.open.drain() {
            self.shared.config.gauges.count(&namespace, none);
            let _ = open.mailbox.send(Message::Stop(status.clone()));
        }
    }

    /// Returns the state of all namespaces that have a stream.
    pub async fn state(&self) -> StateTables {
        let mut state = StateTables::default();
        for (namespace, mailbox) in self.mailboxes() {
            let (sender, reply) = oneshot::channel();
            // A namespace that closes in the meantime does not reply, and is omitted.
            let _ = mailbox.send(Message::State(sender));
            if let Ok(table) = reply.await {
                state.tables.insert(namespace, table);
            }
        }
        state
    }

    fn mailboxes(&self) -> Vec<(String, mpsc::UnboundedSender<Message>)> {
        let registry = self.shared.registry.lock();
        let used = registry.open.iter().filter(|(_, open)| open.streams > 0);
        used.map(|(namespace, open)| (namespace.clone(), open.mailbox.clone()))
            .collect()
    }
}

// === impl Supervisor ===

impl Supervisor {
    /// Makes the namespace tasks report stalls to `monitor`, and unreachable hosts to `events`.
    pub(crate) fn reporting_to(self, monitor: LoopMonitor, events: PodEvents) -> Self {
        Self {
            monitor,
            events,
            ..self
        }
    }

    fn spawn(&self, tasks: &mut JoinSet<()>, task: Task) {
        let running = task.run(self.events.clone());
        tasks.spawn(self.monitor.clone().instrument(running));
    }

    /// Runs the namespace tasks. After `stopping` is canceled, waits for all tasks to exit. The
    /// tasks exit after [`Namespaces::stop`] is called.
    ///
    /// # Errors
    /// Returns an error if a task panicked. The streams of that task would hang, so the process
    /// must exit.
    pub async fn run(mut self, stopping: CancellationToken) -> Result<(), JoinError> {
        let mut tasks = JoinSet::new();
        loop {
            tokio::select! {
                Some(task) = self.queue.recv() => self.spawn(&mut tasks, task),
                Some(ended) = tasks.join_next() => ended?,
                () = stopping.cancelled() => break,
            }
        }
        self.queue.close();
        while let Some(task) = self.queue.recv().await {
            self.spawn(&mut tasks, task);
        }
        while let Some(ended) = tasks.join_next().await {
            ended?;
        }
        Ok(())
    }
}

// === impl Membership ===

impl Membership {
    /// Forwards a message to the namespace, and waits if this stream has too many pending messages.
    /// Fails if the actor types in the message do not fit in the table of the namespace.
    pub(crate) async fn send(&mut self, mut host: Host) -> Result<(), Status> {
        host.is_verified = self.verified_name.as_ref() == Some(&host.name);
        self.namespaces
            .shared
            .types
            .reserve(&mut self.types, &host)?;
        // The semaphore is never closed.
        if let Ok(permit) = Arc::clone(&self.permits).acquire_owned().await {
            let stream = self.stream;
            let _ = self.mailbox.send(Message::Received {
                stream,
                host,
                _permit: permit,
            });
        }
        Ok(())
    }

    /// Records that the sidecar may be unaware that this stream has closed. The host is then held,
    /// which means that it keeps its actors for now.
    pub(crate) fn mark_lost(&mut self) {
        self.is_lost = true;
    }
}

impl Drop for Membership {
    fn drop(&mut self) {
        self.namespaces.leave(self);
    }
}

fn terminating_message(addresses: &Arc<BTreeSet<IpAddr>>) -> Message {
    let addresses = Arc::clone(addresses);
    Message::Event(Event::Terminating { addresses })
}

/// Returns the status for streams that are opened during shutdown.
pub(crate) fn shutting_down() -> Status {
    Status::unavailable("the server is shutting down")
}

/// Returns the status that closes open streams on a shutdown signal.
pub(crate) fn stopped_by_signal() -> Status {
    Status::unknown("placement received a shutdown signal")
}

/// Returns the status that closes open streams when this replica loses leadership or quorum.
pub(crate) fn lost_leadership() -> Status {
    Status::unknown("lost leadership")
}
