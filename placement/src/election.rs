//! The interface between leader election and the rest of the process.

use std::time::Duration;

use tokio::sync::watch;

use crate::{leader_lease::LeaderLease, namespaces::Namespaces, role::Role};

/// The time that sidecars are given to find a new leader before a placement pod is removed.
/// Sidecars created by Dapr's injector try the address of each placement pod. If a pod no longer
/// exists, its address delays these sidecars by 20 s.
pub(crate) const RECONNECT_TIME: Duration = Duration::from_secs(4);

/// The shared state that the election updates when this replica's role changes.
#[derive(Clone, Debug)]
pub(crate) struct ElectionHandle {
    pub(crate) role: watch::Sender<Role>,
    pub(crate) lease: LeaderLease,
    pub(crate) namespaces: Namespaces,
    /// True if the process continues as a follower after losing leadership, instead of exiting.
    pub(crate) steps_down: bool,
}
