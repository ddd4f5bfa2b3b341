//! What the streams and the tasks of namespaces share: the settings, and the open mailboxes.

use std::{
    collections::{BTreeSet, HashMap},
    net::IpAddr,
    sync::Arc,
};

use parking_lot::Mutex;
use tokio::{
    sync::{Notify, OwnedSemaphorePermit, mpsc, oneshot},
    time::Instant,
};
use tonic::Status;
use trilby_placement_core::{Event, Host, Rings, Settings, StateTable, StreamId};

use crate::{
    actor_types::TypesQuota, leader_lease::LeaderLease, metrics::Gauges, namespace::Task,
    pods::PodAddresses, send_queue::SendQueue,
};

/// The state behind [`Namespaces`](crate::Namespaces), which the task of each namespace holds too.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) config: Config,
    pub(crate) registry: Mutex<Registry>,
    /// Notified when a table is added to [`Registry::unreplicated`].
    pub(crate) table_settled: Notify,
    pub(crate) pods: Mutex<PodAddresses>,
    pub(crate) types: TypesQuota,
    pub(crate) tasks: mpsc::UnboundedSender<Task>,
}

/// The settings of all namespaces.
#[derive(Clone, Debug)]
pub struct Config {
    /// The timeouts of rounds.
    pub settings: Settings,
    /// The replication factor in every table (`--replicationFactor`).
    pub replication_factor: i64,
    /// The metrics.
    pub gauges: Gauges,
    /// The lease under which tables are sent.
    pub lease: LeaderLease,
}

#[derive(Debug, Default)]
pub(crate) struct Registry {
    pub(crate) open: HashMap<String, Open>,
    pub(crate) streams: u64,
    /// Until when a new leader that knows no hosts delays the first round of a namespace.
    pub(crate) unknown_hosts_until: Option<Instant>,
    /// The latest table of each namespace that has not been replicated yet.
    pub(crate) unreplicated: HashMap<String, SettledTable>,
    /// Addresses of pods that are being deleted, by namespace.
    pub(crate) terminating: HashMap<String, Arc<BTreeSet<IpAddr>>>,
    pub(crate) stopped: bool,
    /// The number of times that all namespaces were stopped. Tasks from before must not change
    /// the registry.
    pub(crate) epoch: u64,
}

/// A table that waits to be replicated.
#[derive(Debug)]
pub(crate) struct SettledTable {
    pub(crate) rings: Arc<Rings>,
    version: u64,
    mailbox: mpsc::UnboundedSender<Message>,
}

#[derive(Debug)]
pub(crate) struct Open {
    pub(crate) mailbox: mpsc::UnboundedSender<Message>,
    pub(crate) streams: usize,
}

/// A message to the task of a namespace.
#[derive(Debug)]
pub(crate) enum Message {
    Opened {
        stream: StreamId,
        host: Host,
        queue: Arc<SendQueue>,
    },
    Received {
        stream: StreamId,
        host: Host,
        _permit: OwnedSemaphorePermit,
    },
    Ended {
        stream: StreamId,
        /// Whether the sidecar may not know that the stream has ended.
        is_lost: bool,
    },
    Event(Event),
    State(oneshot::Sender<StateTable>),
    Stop(Status),
}

// === impl Shared ===

impl Shared {
    /// Closes a namespace if it has no stream left; its task then ends. The task itself calls this,
    /// so that it has finished before the next task of the namespace begins.
    pub(crate) fn close_unused(&self, namespace: &str, epoch: u64) -> bool {
        let mut registry = self.registry.lock();
        let Some(open) = registry.open_in(namespace, epoch) else {
            return true;
        };
        if open.streams > 0 {
            return false;
        }
        if self.config.settings.replicated {
            registry.queue_table(namespace, epoch, Arc::default(), 0);
            self.table_settled.notify_one();
        }
        registry.open.remove(namespace);
        true
    }

    /// Queues the table of a namespace for replication. It replaces an older one that is queued.
    pub(crate) fn replicate(&self, namespace: &str, epoch: u64, rings: Arc<Rings>, version: u64) {
        let mut registry = self.registry.lock();
        registry.queue_table(namespace, epoch, rings, version);
        self.table_settled.notify_one();
    }
}

// === impl Registry ===

impl Registry {
    fn open_in(&self, namespace: &str, epoch: u64) -> Option<&Open> {
        self.open.get(namespace).filter(|_| epoch == self.epoch)
    }

    fn queue_table(&mut self, namespace: &str, epoch: u64, rings: Arc<Rings>, version: u64) {
        if let Some(open) = self.open_in(namespace, epoch) {
            let table = SettledTable {
                rings,
                version,
                mailbox: open.mailbox.clone(),
            };
            self.unreplicated.insert(namespace.into(), table);
        }
    }
}

// === impl SettledTable ===

impl SettledTable {
    /// Reports to the namespace that a majority of the replicas has the table.
    pub(crate) fn confirm(self) {
        let version = self.version;
        // The namespace may have closed.
        let _ = self
            .mailbox
            .send(Message::Event(Event::Replicated { version }));
    }
}

/// The settings in tests.
#[cfg(test)]
pub(crate) fn test_config(lease: LeaderLease) -> Config {
    Config {
        settings: Settings {
            timeout: std::time::Duration::from_secs(8),
            window: std::time::Duration::ZERO,
            unreachable_host_timeout: std::time::Duration::from_mins(2),
            replicated: false,
        },
        replication_factor: 100,
        gauges: Gauges::default(),
        lease,
    }
}
