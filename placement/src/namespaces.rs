//! The open namespaces, and how streams join them.

use std::{
    collections::{BTreeSet, HashMap},
    net::IpAddr,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use placement_core::{Counts, Host, Roster, StateTables, StreamId};
use tokio::{
    sync::{Semaphore, mpsc, oneshot},
    task::{JoinError, JoinSet},
    time::Instant,
};
use tokio_util::sync::CancellationToken;
use tonic::Status;

use crate::{
    actor_types::{ActorTypes, TypesQuota},
    namespace,
    send_queue::SendQueue,
    shared::{Config, Expected, Message, Open, Registry, Shared},
};

/// The open namespaces. Clones share them.
///
/// Each namespace has a task of its own, so that none delays another. It is open as long as it has
/// a stream, and its state is dropped with the last one.
#[derive(Clone, Debug)]
pub struct Namespaces(Arc<Shared>);

/// Runs the tasks of namespaces; see [`Namespaces::new`].
#[derive(Debug)]
pub struct Supervisor(mpsc::UnboundedReceiver<BoxFuture<'static, ()>>);

/// The registration of a stream in its namespace. Dropping it closes the stream there.
#[derive(Debug)]
pub(crate) struct Membership {
    namespaces: Namespaces,
    namespace: String,
    stream: StreamId,
    mailbox: mpsc::UnboundedSender<Message>,
    permits: Arc<Semaphore>,
    types: ActorTypes,
}

/// How many messages of one stream may wait for the namespace's task; beyond, it is not read.
const MAX_PENDING_MESSAGES: usize = 4;

// === impl Namespaces ===

impl Namespaces {
    /// Starts without open namespaces. Their tasks run in the supervisor.
    pub fn new(config: Config) -> (Self, Supervisor) {
        let (tasks, queue) = mpsc::unbounded_channel();
        let shared = Shared {
            config,
            registry: Mutex::default(),
            revision: AtomicU64::default(),
            types: TypesQuota::default(),
            tasks,
        };
        (Self(Arc::new(shared)), Supervisor(queue))
    }

    pub(crate) fn config(&self) -> &Config {
        &self.0.config
    }

    /// Registers a stream in the namespace of its first message.
    pub(crate) fn join(&self, host: Host, queue: Arc<SendQueue>) -> Result<Membership, Status> {
        let (namespace, types) = (host.namespace.clone(), self.0.types.take(&host)?);
        let mut registry = self.0.registry.lock();
        if registry.stopped {
            return Err(shutting_down());
        }
        let stream = StreamId(registry.streams);
        registry.streams += 1;
        let Registry {
            open,
            expected,
            terminating,
            ..
        } = &mut *registry;
        let open = open.entry(namespace.clone()).or_insert_with(|| {
            let open = self.open(&namespace, expected);
            if let Some(addresses) = terminating.get(&namespace) {
                let _ = open
                    .mailbox
                    .send(Message::Terminating(Arc::clone(addresses)));
            }
            open
        });
        open.streams += 1;
        let mailbox = open.mailbox.clone();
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
        })
    }

    fn open(&self, namespace: &str, expected: &mut Option<Expected>) -> Open {
        let (mailbox, messages) = mpsc::unbounded_channel();
        let task = namespace::Task::new(namespace.into(), Arc::clone(&self.0), messages);
        let task = match expected {
            Some(Expected { roster, until }) if Instant::now() < *until => {
                let names = roster.as_mut().map(|roster| roster.take(namespace));
                task.with_warm_up(names, *until)
            }
            _ => task,
        };
        // The supervisor runs as long as the process.
        let _ = self.0.tasks.send(Box::pin(task.run()));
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
            let _ = open.mailbox.send(Message::Closed { stream });
        }
    }

    /// Sets the addresses of pods that are being deleted, and notifies the namespaces for which
    /// that is a change.
    pub(crate) fn set_terminating(&self, terminating: HashMap<String, Arc<BTreeSet<IpAddr>>>) {
        let mut registry = self.0.registry.lock();
        let before = std::mem::replace(&mut registry.terminating, terminating);
        let none = Arc::default();
        for (namespace, open) in &registry.open {
            let addresses = registry.terminating.get(namespace).unwrap_or(&none);
            if addresses != before.get(namespace).unwrap_or(&none) {
                let _ = open
                    .mailbox
                    .send(Message::Terminating(Arc::clone(addresses)));
            }
        }
    }

    /// Accepts streams as a new leader. Namespaces that open before `until` wait for these hosts, or if
    /// they are unknown, until then.
    pub(crate) fn expect_hosts(&self, roster: Option<Roster>, until: Instant) {
        let mut registry = self.0.registry.lock();
        registry.stopped = false;
        registry.expected = Some(Expected { roster, until });
    }

    /// Grows with every change of the hosts.
    pub(crate) fn revision(&self) -> u64 {
        self.0.revision.load(Ordering::Relaxed)
    }

    /// Ends all streams at once with this status, and refuses new ones.
    pub fn stop(&self, status: &Status) {
        let mut registry = self.0.registry.lock();
        registry.stopped = true;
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
        let tables = self.request_all(Message::State).await;
        StateTables {
            tables: tables.into_iter().collect(),
        }
    }

    /// The names of the hosts of all namespaces.
    pub(crate) async fn roster(&self) -> Roster {
        Roster::of(self.request_all(Message::Names).await)
    }

    async fn request_all<A>(
        &self,
        request: impl Fn(oneshot::Sender<A>) -> Message,
    ) -> Vec<(String, A)> {
        let mut answers = Vec::new();
        for (namespace, mailbox) in self.mailboxes() {
            let (sender, answer) = oneshot::channel();
            // A namespace that closes meanwhile does not answer, and is not listed.
            let _ = mailbox.send(request(sender));
            if let Ok(answer) = answer.await {
                answers.push((namespace, answer));
            }
        }
        answers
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
    /// Runs every task until `stopping` and, after [`Namespaces::stop`], to its end.
    ///
    /// # Errors
    /// If a task panicked. Its streams would hang, so the process has to be stopped.
    pub async fn run(mut self, stopping: CancellationToken) -> Result<(), JoinError> {
        let mut tasks = JoinSet::new();
        loop {
            tokio::select! {
                Some(task) = self.0.recv() => drop(tasks.spawn(task)),
                Some(ended) = tasks.join_next() => ended?,
                () = stopping.cancelled() => break,
            }
        }
        self.0.close();
        while let Some(task) = self.0.recv().await {
            tasks.spawn(task);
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
    pub(crate) async fn send(&mut self, host: Host) -> Result<(), Status> {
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
}

impl Drop for Membership {
    fn drop(&mut self) {
        self.namespaces.leave(self);
    }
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
