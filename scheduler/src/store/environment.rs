//! What the process provides to a job store, and what a store needs from the process.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;
use trilby_k8s::PodEvents;
use trilby_runtime::{Health, Process};
use trilby_scheduler_core::Usage;

use crate::{
    clock::{JumpDetector, Witnesses},
    metrics::Metrics,
    security::Security,
};

/// The properties of a store that the process needs before it opens the store.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Requirements {
    /// The name of the store's readiness condition.
    pub(crate) health_target: &'static str,
    /// The number of cores that the store leaves to the scheduler.
    pub(crate) cores: usize,
    /// True if the replica may advertise a loopback address on a host without a default route.
    pub(crate) allows_loopback: bool,
    /// True if the store is a part of the scheduler's process.
    pub(crate) is_in_process: bool,
}

/// The parts of the scheduler that a store depends on.
pub(crate) struct Environment<'e> {
    pub(crate) process: &'e Process,
    /// The Kubernetes API client. Set only in kubernetes mode.
    pub(crate) client: Option<&'e kube::Client>,
    pub(crate) security: Option<&'e Security>,
    pub(crate) member: Member,
    /// The gRPC port, which is the same on all replicas.
    pub(crate) port: u16,
    /// The namespace of the control plane.
    pub(crate) namespace: String,
    pub(crate) has_tenant_limits: bool,
    /// Receives the size of each namespace's jobs.
    pub(crate) usage: Arc<Mutex<Usage>>,
    pub(crate) metrics: Metrics,
    /// Canceled when a store that this replica runs may stop.
    pub(crate) closing: CancellationToken,
}

/// This process as a member of the scheduler cluster.
#[derive(Clone, Debug)]
pub(crate) struct Member {
    pub(crate) id: String,
    /// The address at which the replica's gRPC server is reachable.
    pub(crate) address: String,
    pub(crate) health: Health,
    pub(crate) clock: JumpDetector,
    pub(crate) witnesses: Witnesses,
    pub(crate) pod_events: PodEvents,
}

// === impl Member ===

#[cfg(test)]
impl Member {
    pub(crate) fn for_tests() -> Self {
        Self {
            id: "scheduler".to_owned(),
            address: "localhost:50006".to_owned(),
            health: Health::default(),
            clock: JumpDetector::default(),
            witnesses: Witnesses::default(),
            pod_events: PodEvents::default(),
        }
    }
}
