//! The state shared by streams and namespace tasks: the settings and the registry of open
//! namespaces.

use std::{
    collections::{BTreeSet, HashMap},
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use tokio::{
    sync::{Notify, OwnedSemaphorePermit, mpsc, oneshot},
    time::Instant,
};
use tonic::Status;
use trilby_placement_core::{Event, Host, Rings, Settings, StateTable, StreamId};

use crate::{
    actor_types::TypesQuota, leader_lease::LeaderLease, metrics::Gauges, pods::PodAddresses,
    send_queue::SendQueue,
};

/// The state behind [`Namespaces`](crate::Namespaces). Each namespace task also holds a reference.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) config: Config,
    pub(crate) registry: Mutex<Registry>,
    /// Notified when a table is added to [`Registry::unreplicated`].
    pub(crate) table_settled: Notify,
    pub(crate) pods: Mutex<PodAddresses>,
    pub(crate) types: TypesQuota,
}

/// The settings that apply to all namespaces.
#[derive(Clone, Debug)]
pub struct Config {
    /// The settings of dissemination rounds.
    pub settings: Settings,
    /// The replication factor in every table (`--replicationFactor`).
    pub replication_factor: i64,
    /// The gauges that namespaces update.
    pub gauges: Gauges,
    /// The lease that must be valid for tables to be sent.
    pub lease: LeaderLease,
    /// The duration of the leases of sidecars that are not in a watched pod (`--daprd-version`).
    pub default_host_lease: Option<Duration>,
}

#[derive(Debug, Default)]
pub(crate) struct Registry {
    pub(crate) open: HashMap<String, OpenNamespace>,
    pub(crate) streams: u64,
    /// The time until which the first dissemination round of each namespace is delayed. Set if a
    /// new leader does not know the previous leader's hosts.
    pub(crate) unknown_hosts_until: Option<Instant>,
    /// For each namespace, the latest table that is still waiting to be replicated.
    pub(crate) unreplicated: HashMap<String, SettledTable>,
    /// Addresses of pods that are being deleted, by namespace.
    pub(crate) terminating: HashMap<String, Arc<BTreeSet<IpAddr>>>,
    pub(crate) stopped: bool,
    /// A counter that increases each time all namespaces are stopped. A task that started in an
    /// earlier epoch must not change the registry.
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
pub(crate) struct OpenNamespace {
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
        /// True if the sidecar may not know that the stream has closed.
        is_lost: bool,
    },
    Event(Event),
    State(oneshot::Sender<StateTable>),
    Stop(Status),
}

// === impl Shared ===

impl Shared {
    /// Returns the duration of the lease that the host with this name can hold, if any.
    pub(crate) fn lease_of(&self, namespace: &str, name: &str) -> Option<Duration> {
        let pods = self.pods.lock();
        match name.parse::<SocketAddr>() {
            Ok(address) if pods.is_in_use(namespace, address.ip()) => {
                pods.lease_at(namespace, address.ip())
            }
            _ => self.config.default_host_lease,
        }
    }

    /// Closes a namespace if it has no streams left. Returns true if the namespace's task should
    /// exit. Only that task calls this method. This ensures that the old task finishes its work
    /// before a new task starts for the same namespace.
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

    /// Queues the table of a namespace for replication, replacing any older table that is queued
    /// for that namespace.
    pub(crate) fn replicate(&self, namespace: &str, epoch: u64, rings: Arc<Rings>, version: u64) {
        let mut registry = self.registry.lock();
        registry.queue_table(namespace, epoch, rings, version);
        self.table_settled.notify_one();
    }
}

// === impl Registry ===

impl Registry {
    fn open_in(&self, namespace: &str, epoch: u64) -> Option<&OpenNamespace> {
        if epoch == self.epoch {
            self.open.get(namespace)
        } else {
            None
        }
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

/// Returns the configuration used in tests.
#[cfg(test)]
pub(crate) fn test_config(lease: LeaderLease) -> Config {
    Config {
        settings: Settings {
            timeout: Duration::from_secs(8),
            window: Duration::ZERO,
            unreachable_host_timeout: Duration::from_mins(2),
            replicated: false,
        },
        replication_factor: 100,
        gauges: Gauges::default(),
        lease,
        default_host_lease: None,
    }
}
