//! The open namespaces, and how streams join them.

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
    shared::{Config, Message, Open, Registry, SettledTable, Shared},
};

/// The open namespaces. Clones share them.
///
/// Each namespace has a task of its own, so that none delays another. It is open as long as it has
/// a stream or a held host, and its state is dropped afterwards.
#[derive(Clone, Debug)]
pub struct Namespaces(Arc<Shared>);

/// Runs the tasks of namespaces; see [`Namespaces::new`].
#[derive(Debug)]
pub struct Supervisor {
    queue: mpsc::UnboundedReceiver<Task>,
    monitor: LoopMonitor,
    events: PodEvents,
}

/// The registration of a stream in its namespace. Dropping it closes the stream there.
#[derive(Debug)]
pub(crate) struct Membership {
    namespaces: Namespaces,
    namespace: String,
    stream: StreamId,
    mailbox: mpsc::UnboundedSender<Message>,
    permits: Arc<Semaphore>,
    types: ActorTypes,
    /// The name in the first message, if it is verified.
    verified_name: Option<String>,
    is_lost: bool,
}

/// How many messages of one stream may wait for the namespace's task; beyond, it is not read.
const MAX_PENDING_MESSAGES: usize = 4;
/// How long a new leader waits for the hosts of the previous one. Sidecars reconnect at once, or
/// within 750 ms if they tried a replica that has exited.
const WARM_UP_TIMEOUT: Duration = Duration::from_secs(2);
/// The same wait if the hosts are unknown, because a majority of the replicas has restarted.
const UNKNOWN_HOSTS_TIMEOUT: Duration = Duration::from_millis(750);

// === impl Namespaces ===

impl Namespaces {
    /// Starts without open namespaces. Their tasks run in the supervisor.
    pub fn new(config: Config) -> (Self, Supervisor) {
        let (tasks, queue) = mpsc::unbounded_channel();
        let shared = Shared {
            config,
            registry: Mutex::default(),
            table_settled: Notify::new(),
            pods: Mutex::default(),
            types: TypesQuota::default(),
            tasks,
        };
        let supervisor = Supervisor {
            queue,
            monitor: LoopMonitor::default(),
            events: PodEvents::default(),
        };
        (Self(Arc::new(shared)), supervisor)
    }

    pub(crate) fn config(&self) -> &Config {
        &self.0.config
    }

    #[cfg(test)]
    pub(crate) fn shared(&self) -> Arc<Shared> {
        Arc::clone(&self.0)
    }

    /// Registers a stream in the namespace of its first message.
    pub(crate) fn join(&self, host: Host, queue: Arc<SendQueue>) -> Result<Membership, Status> {
        let (namespace, types) = (host.namespace.clone(), self.0.types.take(&host)?);
        let verified_name = host.is_verified.then(|| host.name.clone());
        let mut registry = self.0.registry.lock();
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
        let (settings, until) = (self.config().settings, registry.unknown_hosts_until);
        match until.and_then(|until| until.checked_duration_since(Instant::now())) {
            Some(wait) => Namespace::with_unknown_hosts(settings, wait),
            None => Namespace::new(settings),
        }
    }

    /// Starts the task of a namespace. The time of `core` starts at zero now.
    fn start_task(&self, registry: &Registry, namespace: &str, core: Namespace) -> Open {
        let (mailbox, messages) = mpsc::unbounded_channel();
        if let Some(addresses) = registry.terminating.get(namespace) {
            let _ = mailbox.send(terminating_message(addresses));
        }
        let shared = Arc::clone(&self.0);
        let task = Task::new(namespace.into(), registry.epoch, core, shared, messages);
        // The supervisor runs as long as the process.
        let _ = self.0.tasks.send(task);
        Open {
            mailbox,
            streams: 0,
        }
    }

    /// A stream from before the leadership was lost is of another task.
    fn leave(&self, member: &Membership) {
        let (mut registry, stream) = (self.0.registry.lock(), member.stream);
        let open = registry.open.get_mut(&member.namespace);
        if let Some(open) = open.filter(|it| it.mailbox.same_channel(&member.mailbox)) {
            open.streams -= 1;
            let is_lost = member.is_lost;
            let _ = open.mailbox.send(Message::Ended { stream, is_lost });
        }
    }

    /// Records a change of the pods that have a sidecar.
    pub(crate) fn handle_pod_event(&self, event: PodEvent) {
        let mut pods = self.0.pods.lock();
        if pods.handle_event(event) {
            let terminating = pods.terminating();
            drop(pods);
            self.set_terminating(terminating);
        }
    }

    /// Sets the addresses of pods that are being deleted, and notifies the namespaces for which
    /// that is a change.
    fn set_terminating(&self, terminating: HashMap<String, Arc<BTreeSet<IpAddr>>>) {
        let mut registry = self.0.registry.lock();
        let before = std::mem::replace(&mut registry.terminating, terminating);
        let none = Arc::default();
        for (namespace, open) in &registry.open {
            let addresses = registry.terminating.get(namespace).unwrap_or(&none);
            if addresses != before.get(namespace).unwrap_or(&none) {
                let _ = open.mailbox.send(terminating_message(addresses));
            }
        }
    }

    /// Accepts streams as a new leader, and opens each namespace of the previous leader to hold
    /// its hosts until they reconnect.
    pub(crate) fn take_over(&self, roster: &Roster) {
        let settings = self.config().settings;
        let mut registry = self.0.registry.lock();
        registry.stopped = false;
        registry.unknown_hosts_until =
            (roster.count() == 0).then(|| Instant::now() + UNKNOWN_HOSTS_TIMEOUT);
        for (namespace, table) in roster.tables() {
            let core = match table {
                Some(table) => Namespace::with_table(settings, table, Now::ZERO, WARM_UP_TIMEOUT),
                None => Namespace::with_unknown_hosts(settings, WARM_UP_TIMEOUT),
            };
            let open = self.start_task(&registry, namespace, core);
            registry.open.insert(namespace.into(), open);
        }
    }

    /// Waits for tables that have to be replicated, and returns them by namespace.
    pub(crate) async fn unreplicated_tables(&self) -> HashMap<String, SettledTable> {
        loop {
            let tables = std::mem::take(&mut self.0.registry.lock().unreplicated);
            if !tables.is_empty() {
                return tables;
            }
            self.0.table_settled.notified().await;
        }
    }

    /// Ends all streams at once with this status, and refuses new ones.
    pub fn stop(&self, status: &Status) {
        let mut registry = self.0.registry.lock();
        registry.stopped = true;
        registry.epoch += 1;
        registry.unreplicated.clear();
        let none = Counts {
            runtimes: 0,
            actor_runtimes: Some(0),
        };
        for (namespace, open) in registry.open.drain() {
            self.0.config.gauges.count(&namespace, none);
            let _ = open.mailbox.send(Message::Stop(status.clone()));
        }
    }

    /// The state of all namespaces.
    pub async fn state(&self) -> StateTables {
        let mut state = StateTables::default();
        for (namespace, mailbox) in self.mailboxes() {
            let (sender, answer) = oneshot::channel();
            // A namespace that closes meanwhile does not answer, and is not listed.
            let _ = mailbox.send(Message::State(sender));
            if let Ok(table) = answer.await {
                state.tables.insert(namespace, table);
            }
        }
        state
    }

    fn mailboxes(&self) -> Vec<(String, mpsc::UnboundedSender<Message>)> {
        let registry = self.0.registry.lock();
        let used = registry.open.iter().filter(|(_, open)| open.streams > 0);
        used.map(|(namespace, open)| (namespace.clone(), open.mailbox.clone()))
            .collect()
    }
}

// === impl Supervisor ===

impl Supervisor {
    /// Makes the tasks report their stalls to `monitor`, and their held hosts to `events`.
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

    /// Runs every task until `stopping` and, after [`Namespaces::stop`], to its end.
    ///
    /// # Errors
    /// If a task panicked. Its streams would hang, so the process has to be stopped.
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
    /// Forwards a message; waits while too many of this stream are pending. Refuses one with more actor
    /// types than there is room for.
    pub(crate) async fn send(&mut self, mut host: Host) -> Result<(), Status> {
        host.is_verified = self.verified_name.as_ref() == Some(&host.name);
        if !self.types.covers(&host) {
            self.types = self.namespaces.0.types.take(&host)?;
        }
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

    /// Records that the sidecar may not learn of the end of this stream, so its host is held.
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

/// The status of streams that are opened during the shutdown.
pub(crate) fn shutting_down() -> Status {
    Status::unavailable("the server is shutting down")
}

/// The status of open streams at the signal to stop.
pub(crate) fn stopped_by_signal() -> Status {
    Status::unknown("placement received a signal to stop")
}

/// The status of open streams when another replica leads, or a majority is unreachable.
pub(crate) fn lost_leadership() -> Status {
    Status::unknown("lost leadership")
}
