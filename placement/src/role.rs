//! The roles of a replica in the leader election.

/// This replica's role in the election.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// This replica knows of no leader.
    Candidate,
    /// Another replica is the leader.
    Follower,
    /// This replica is the leader.
    Leader,
}
