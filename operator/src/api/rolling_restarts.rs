//! Tracks which app replicas are connected to this operator and which replicas may restart.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use parking_lot::Mutex;
use tokio::time::Instant;
use trilby_identity_core::Workload;
use trilby_model::Kind;
use trilby_operator_core::resource::Resource;
use trilby_operator_core::rolling_restart::{MAX_ROLLING_RESTART, Replicas};

use super::caller::Caller;

/// Restart state of all app replicas that have open streams to this operator.
#[derive(Debug)]
pub(super) struct RollingRestarts {
    start: Instant,
    apps: Mutex<HashMap<Workload, Replicas>>,
    /// When each connection last read a kind that daprd reads only while its runtime starts.
    reads: Mutex<HashMap<(SocketAddr, Kind), Timestamp>>,
}

/// Handle for one update stream of an app replica. A stream needs this handle only if its updates
/// restart the sidecar's runtime.
pub(super) struct Replica {
    restarts: Arc<RollingRestarts>,
    app: Workload,
    address: SocketAddr,
    /// The replica is assumed to have read all writes and deletions up to this time. The time is
    /// truncated to seconds, like Kubernetes timestamps.
    pub(super) synced_at: Timestamp,
}

// === impl RollingRestarts ===

impl Default for RollingRestarts {
    fn default() -> Self {
        Self {
            start: Instant::now(),
            apps: Mutex::default(),
            reads: Mutex::default(),
        }
    }
}

impl RollingRestarts {
    /// Records that the connection from `address` reads the resources of `kind` now.
    pub(super) fn record_read(&self, address: SocketAddr, kind: Kind) {
        let mut reads = self.reads.lock();
        let now = trilby_runtime::now();
        if reads.len() == reads.capacity() {
            reads.retain(|_, read| *read >= now - MAX_ROLLING_RESTART);
        }
        reads.insert((address, kind), now);
    }

    /// Returns the time of the last [recorded](Self::record_read) read, unless it has expired.
    pub(super) fn last_read(&self, address: SocketAddr, kind: Kind) -> Option<Timestamp> {
        self.reads.lock().get(&(address, kind)).copied()
    }

    /// Registers a stream until the returned handle is dropped.
    pub(super) fn open(self: &Arc<Self>, caller: &Caller) -> Replica {
        let mut apps = self.apps.lock();
        let now = self.start.elapsed();
        // Before the map grows, remove apps that went away while a replica was expected to
        // reconnect.
        if apps.len() == apps.capacity() {
            apps.retain(|_, replicas| !replicas.is_empty(now));
        }
        let replicas = apps.entry(caller.app.clone()).or_default();
        let notified = replicas.open(caller.address, now);
        let since_read = notified.map_or(MAX_ROLLING_RESTART, |at| now.saturating_sub(at));
        let read = trilby_runtime::now() - since_read.min(MAX_ROLLING_RESTART);
        Replica {
            restarts: Arc::clone(self),
            app: caller.app.clone(),
            address: caller.address,
            synced_at: Timestamp::from_second(read.as_second()).unwrap_or(read),
        }
    }
}

// === impl Replica ===

impl Replica {
    /// Returns true if the replica may lack the current values of a resource that it would not
    /// [recognize](Resource::is_recognized). A replay of such a resource always causes a restart.
    ///
    /// If the replica listed the resource from another operator, only a recent rotation counts. An
    /// operator sends the pending writes of such resources before it exits.
    pub(super) fn may_lack(&self, resource: &Resource) -> bool {
        let listed = self.restarts.last_read(self.address, Kind::HttpEndpoint);
        let changed = match listed {
            Some(_) => resource.rotated().max(resource.received()),
            None => resource.rotated(),
        };
        !resource.is_recognized() && changed > listed.max(Some(self.synced_at))
    }

    /// Returns true if the replica may restart now to apply a change. The caller must then send the
    /// change. `may_be_known` is true for a replayed change, which the replica may already have.
    pub(super) fn may_restart(&self, may_be_known: bool) -> bool {
        self.with(|replicas, now| replicas.may_restart(self.address, now, may_be_known))
            .unwrap_or(true)
    }

    /// Returns the number of the app's replicas that are connected to this operator. A replica
    /// counts only after it has been connected long enough to be reachable by other apps.
    pub(super) fn count(&self) -> usize {
        self.with(|replicas, now| replicas.count(now))
            .unwrap_or_default()
    }

    fn with<T>(&self, call: impl FnOnce(&mut Replicas, Duration) -> T) -> Option<T> {
        let mut apps = self.restarts.apps.lock();
        let now = self.restarts.start.elapsed();
        apps.get_mut(&self.app).map(|replicas| call(replicas, now))
    }
}

impl Drop for Replica {
    fn drop(&mut self) {
        let mut apps = self.restarts.apps.lock();
        let now = self.restarts.start.elapsed();
        if let Some(replicas) = apps.get_mut(&self.app) {
            replicas.close(self.address);
            if replicas.is_empty(now) {
                apps.remove(&self.app);
            }
        }
    }
}
