//! What the election controls in the rest of the process.

use tokio::sync::watch;

use crate::{leader_lease::LeaderLease, namespaces::Namespaces};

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
