//! What the streams and the tasks of namespaces share: the settings, and the open mailboxes.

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
use placement_core::{Host, Roster, Settings, StateTable, StreamId};
use tokio::{
    sync::{OwnedSemaphorePermit, mpsc, oneshot},
    time::Instant,
};
use tonic::Status;

use crate::{
    actor_types::TypesQuota, leader_lease::LeaderLease, metrics::Gauges, send_queue::SendQueue,
};

/// The state behind [`Namespaces`](crate::Namespaces), which the task of each namespace holds too.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) config: Config,
    pub(crate) registry: Mutex<Registry>,
    /// Grows with every change of a namespace's hosts.
    pub(crate) revision: AtomicU64,
    pub(crate) types: TypesQuota,
    pub(crate) tasks: mpsc::UnboundedSender<BoxFuture<'static, ()>>,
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
    pub(crate) expected: Option<Expected>,
    /// Addresses of pods that are being deleted, by namespace.
    pub(crate) terminating: HashMap<String, Arc<BTreeSet<IpAddr>>>,
    pub(crate) stopped: bool,
}

/// The hosts of the previous leader, if known, and until when new namespaces wait for them.
#[derive(Debug)]
pub(crate) struct Expected {
    pub(crate) roster: Option<Roster>,
    pub(crate) until: Instant,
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
    Closed {
        stream: StreamId,
    },
    Terminating(Arc<BTreeSet<IpAddr>>),
    State(oneshot::Sender<StateTable>),
    Names(oneshot::Sender<BTreeSet<String>>),
    Stop(Status),
}

// === impl Shared ===

impl Shared {
    /// Closes a namespace if it has no stream left; its task then ends. The task itself calls this,
    /// so that it has finished before the next task of the namespace begins.
    pub(crate) fn close_unused(&self, namespace: &str) -> bool {
        let mut registry = self.registry.lock();
        let unused = registry
            .open
            .get(namespace)
            .is_none_or(|open| open.streams == 0);
        if unused {
            registry.open.remove(namespace);
            self.hosts_changed();
        }
        unused
    }

    /// Records that the hosts of a namespace changed.
    pub(crate) fn hosts_changed(&self) {
        self.revision.fetch_add(1, Ordering::Relaxed);
    }
}

/// The settings in tests.
#[cfg(test)]
pub(crate) fn test_config(lease: LeaderLease) -> Config {
    Config {
        settings: Settings {
            timeout: std::time::Duration::from_secs(8),
            window: std::time::Duration::ZERO,
        },
        replication_factor: 100,
        gauges: Gauges::default(),
        lease,
    }
}
