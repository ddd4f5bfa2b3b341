//! The replicas of all apps that have streams open here, and which of them may restart now.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use parking_lot::Mutex;
use tokio::time::Instant;
use trilby_identity_core::Workload;
use trilby_operator_core::rolling_restart::{LONGEST_ROLLOUT, Replicas};

use super::caller::Caller;

/// The replicas of all apps that have streams open here.
#[derive(Debug)]
pub(super) struct RollingRestarts {
    start: Instant,
    apps: Mutex<HashMap<Workload, Replicas>>,
}

/// A stream by which a replica hears of what makes it restart its runtime.
pub(super) struct Replica {
    restarts: Arc<RollingRestarts>,
    app: Workload,
    address: SocketAddr,
    /// What was written or deleted before, it has read; to the second, as Kubernetes writes times.
    pub(super) has_read: Timestamp,
}

// === impl RollingRestarts ===

impl Default for RollingRestarts {
    fn default() -> Self {
        Self {
            start: Instant::now(),
            apps: Mutex::default(),
        }
    }
}

impl RollingRestarts {
    /// Counts a stream, until it is dropped.
    pub(super) fn open(self: &Arc<Self>, caller: &Caller) -> Replica {
        let (mut apps, now) = (self.apps.lock(), self.start.elapsed());
        // Apps that ended while a replica was expected back are looked for before the map would grow.
        if apps.len() == apps.capacity() {
            apps.retain(|_, replicas| !replicas.is_empty(now));
        }
        let replicas = apps.entry(caller.app.clone()).or_default();
        let notified = replicas.open(caller.address, now);
        let since_read = notified.map_or(LONGEST_ROLLOUT, |at| now.saturating_sub(at));
        let read = trilby_runtime::now() - since_read.min(LONGEST_ROLLOUT);
        Replica {
            restarts: Arc::clone(self),
            app: caller.app.clone(),
            address: caller.address,
            has_read: Timestamp::from_second(read.as_second()).unwrap_or(read),
        }
    }
}

// === impl Replica ===

impl Replica {
    /// Whether it may be notified now of a change that makes it restart, unless it knows it. If so, it
    /// has to be.
    pub(super) fn may_restart(&self, may_be_known: bool) -> bool {
        self.with(|replicas, now| replicas.may_restart(self.address, now, may_be_known))
            .unwrap_or(true)
    }

    /// How many replicas of its app are connected here, and have been for a while.
    pub(super) fn count(&self) -> usize {
        self.with(|replicas, now| replicas.count(now))
            .unwrap_or_default()
    }

    fn with<T>(&self, call: impl FnOnce(&mut Replicas, Duration) -> T) -> Option<T> {
        let (mut apps, now) = (self.restarts.apps.lock(), self.restarts.start.elapsed());
        apps.get_mut(&self.app).map(|replicas| call(replicas, now))
    }
}

impl Drop for Replica {
    fn drop(&mut self) {
        let (mut apps, now) = (self.restarts.apps.lock(), self.restarts.start.elapsed());
        if let Some(replicas) = apps.get_mut(&self.app) {
            replicas.close(self.address);
            if replicas.is_empty(now) {
                apps.remove(&self.app);
            }
        }
    }
}
