//! What this replica can currently do with the database. Every change is reported to operators.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use prometheus_client::{
    metrics::{counter::Counter, gauge::Gauge},
    registry::Registry,
};
use tokio::{
    sync::watch,
    time::{Instant, timeout},
};
use tonic::Status;
use trilby_k8s::PodEvents;
use trilby_runtime::Target;

use super::{
    events,
    fault::{Cause, Fault},
};

/// How long a request waits for the end of an outage. A reconnection takes less time.
const OUTAGE_TIMEOUT: Duration = Duration::from_secs(3);
/// Minimum interval between two reports of rejected statements.
const REJECTION_REPORT_INTERVAL: Duration = Duration::from_secs(10);

/// The role of this replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// The first connection attempt is in progress.
    Starting,
    Leader,
    Standby,
    Unavailable(Cause),
}

/// The current [`Role`]. Clones share it.
#[derive(Clone, Debug)]
pub(super) struct Roles {
    current: watch::Sender<Role>,
    outages: Arc<AtomicU64>,
    ready: Target,
    is_available: Gauge,
    is_leader: Gauge,
    last_fault: Arc<Mutex<String>>,
    terms: Counter,
    rejections: Counter,
    /// The time of the last report of a rejected statement.
    rejection_reported: Arc<Mutex<Option<Instant>>>,
    pod_events: PodEvents,
}

// === impl Role ===

impl Role {
    pub(super) fn is_available(self) -> bool {
        matches!(self, Self::Leader | Self::Standby)
    }

    pub(super) fn cause(self) -> Option<Cause> {
        match self {
            Self::Unavailable(cause) => Some(cause),
            _ => None,
        }
    }
}

// === impl Roles ===

impl Roles {
    pub(super) fn new(ready: Target, pod_events: PodEvents) -> Self {
        Self {
            current: watch::Sender::new(Role::Starting),
            outages: Arc::default(),
            ready,
            is_available: Gauge::default(),
            is_leader: Gauge::default(),
            last_fault: Arc::default(),
            terms: Counter::default(),
            rejections: Counter::default(),
            rejection_reported: Arc::default(),
            pod_events,
        }
    }

    pub(super) fn register(&self, registry: &mut Registry) {
        let help = "1 if this replica can use its PostgreSQL database, and 0 otherwise";
        let name = "trilby_scheduler_database_available";
        registry.register(name, help, self.is_available.clone());
        let help = "1 if this replica holds the lease in the PostgreSQL database, and 0 otherwise";
        registry.register("trilby_scheduler_leader", help, self.is_leader.clone());
        let help =
            "Number of times that this replica has taken the lease in the PostgreSQL database";
        registry.register("trilby_scheduler_terms", help, self.terms.clone());
        let help = "Number of statements that PostgreSQL has rejected, for example after a timeout";
        let name = "trilby_scheduler_database_rejections";
        registry.register(name, help, self.rejections.clone());
    }

    pub(super) fn current(&self) -> Role {
        *self.current.borrow()
    }

    /// Returns the number of faults so far.
    pub(super) fn outages(&self) -> u64 {
        self.outages.load(Ordering::Relaxed)
    }

    /// Changes the role. Call [`Self::fail`] for a fault.
    pub(super) fn set(&self, role: Role) {
        let previous = self.current();
        if previous == role {
            return;
        }
        self.current.send_replace(role);
        self.ready.set(role.is_available());
        self.is_available.set(role.is_available().into());
        self.is_leader.set((role == Role::Leader).into());
        if role.is_available() && previous.cause().is_some() {
            events::database_recovered(&self.pod_events);
        }
    }

    /// Reports that this replica has taken the lease.
    pub(super) fn elected(&self, epoch: i64) {
        self.set(Role::Leader);
        self.terms.inc();
        events::leader_elected(&self.pod_events, epoch);
    }

    /// Reports a fault that [`Fault::is_rejection`]. It does not change the role.
    pub(super) fn reject(&self, fault: &Fault) {
        self.rejections.inc();
        let mut reported = self.rejection_reported.lock();
        if reported.is_none_or(|time| time.elapsed() >= REJECTION_REPORT_INTERVAL) {
            *reported = Some(Instant::now());
            events::statement_rejected(&self.pod_events, &fault.to_string());
        }
    }

    /// Reports a fault. A lasting fault is logged once, and its Event is repeated.
    pub(super) fn fail(&self, fault: &Fault) {
        let role = Role::Unavailable(fault.cause);
        let text = fault.to_string();
        let has_changed = std::mem::replace(&mut *self.last_fault.lock(), text.clone()) != text;
        // Two outdated databases can lack different things.
        let is_new =
            self.current() != role || (has_changed && matches!(fault.cause, Cause::Outdated(_)));
        events::database_unavailable(&self.pod_events, &text, is_new);
        self.outages.fetch_add(1, Ordering::Relaxed);
        self.set(role);
    }

    /// Waits until the role satisfies `condition`, and returns that role.
    pub(super) async fn wait_for(&self, condition: impl Fn(Role) -> bool) -> Role {
        let mut roles = self.current.subscribe();
        let role = roles.wait_for(|role| condition(*role)).await;
        // The channel cannot close, because `self` has a sender.
        role.map_or(Role::Starting, |role| *role)
    }

    /// Runs a request once the database is available. Fails with `UNAVAILABLE` if an outage lasts,
    /// or if one begins during the request.
    pub(super) async fn while_available<T, F: Future<Output = Result<T, Status>>>(
        &self,
        request: impl FnOnce(Role) -> F,
    ) -> Result<T, Status> {
        self.wait_for(|role| role != Role::Starting).await;
        let _ = timeout(OUTAGE_TIMEOUT, self.wait_for(Role::is_available)).await;
        let role = self.current();
        if let Some(cause) = role.cause() {
            return Err(cause.status());
        }
        tokio::select! {
            biased;
            result = request(role) => result,
            role = self.wait_for(|role| role.cause().is_some()) => {
                Err(role.cause().unwrap_or(Cause::Other).status())
            }
        }
    }
}
