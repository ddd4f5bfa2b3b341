//! What the election controls in the rest of the process.

use std::time::Duration;

use tokio::sync::watch;

use crate::{leader_lease::LeaderLease, namespaces::Namespaces};

/// How long sidecars have to find a new leader before a pod of placement goes away. Those of Dapr's
/// injector try the address of each pod, and wait 20 s for one that is gone.
pub(crate) const RECONNECT_TIME: Duration = Duration::from_secs(4);

/// This replica's role in the election.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// No replica is known to lead.
    Candidate,
    /// Another replica leads.
    Follower,
    /// This replica leads.
    Leader,
}

/// What the election controls in the rest of the process.
#[derive(Debug)]
pub(crate) struct ElectionHandle {
    pub(crate) role: watch::Sender<Role>,
    pub(crate) lease: LeaderLease,
    pub(crate) namespaces: Namespaces,
    /// Whether the process goes on when it has lost its leadership.
    pub(crate) steps_down: bool,
}
