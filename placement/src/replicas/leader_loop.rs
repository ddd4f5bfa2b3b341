//! The leader's life cycle: wait to be elected, serve as the leader, and transfer leadership.

use std::time::Duration;

use openraft::{Instant as _, ReadPolicy, ServerState, async_runtime::WatchReceiver, error::Fatal};
use tokio::time::{Instant, sleep, timeout};
use trilby_placement_core::Roster;

use super::{
    error::ReplicasError,
    migration::Migration,
    peer_server::LeaderContact,
    replication::replicate_tables,
    state_machine::{RaftNode, StateMachine},
    timing::{HEARTBEAT_INTERVAL, QUORUM_TIMEOUT, VOTE_HOLDOFF},
    types::Types,
};
use crate::{election::ElectionHandle, namespaces::lost_leadership, role::Role};

/// Serves sidecars while this replica is the Raft leader.
pub(super) struct LeaderLoop {
    raft: RaftNode,
    election: ElectionHandle,
    state_machine: StateMachine,
    contact: LeaderContact,
    migration: Migration,
}

/// How long after its election a replica can lose leadership without exiting. If two replicas are
/// candidates at the same time, the first winner can lose leadership again. This happens when the
/// other candidate has a higher Raft vote.
const SPLIT_VOTE_TIME: Duration = Duration::from_secs(1);
/// The interval at which the role is rechecked if the Raft state does not change.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long a follower can be without a leader before it becomes unready. A slow election exceeds
/// this time, but a normal election does not.
const NO_LEADER_TIMEOUT: Duration = VOTE_HOLDOFF.saturating_mul(3);
/// The time that a stopping leader waits for each follower to take over.
const TRANSFER_TIMEOUT: Duration = Duration::from_millis(500);

// === impl LeaderLoop ===

impl LeaderLoop {
    pub(super) fn new(
        raft: RaftNode,
        election: ElectionHandle,
        state_machine: StateMachine,
        contact: LeaderContact,
        migration: Migration,
    ) -> Self {
        Self {
            raft,
            election,
            state_machine,
            contact,
            migration,
        }
    }

    /// Serves sidecars whenever this replica is elected. Returns an error when leadership is lost,
    /// unless the replica continues as a follower.
    pub(super) async fn run(&mut self) -> Result<(), ReplicasError> {
        loop {
            self.wait_for_election().await?;
            let elected = Instant::now();
            let error = self.serve_term().await;
            self.set_role(Role::Candidate);
            let steps_down = self.election.steps_down || elected.elapsed() < SPLIT_VOTE_TIME;
            if !(steps_down && matches!(error, ReplicasError::Lost)) {
                return Err(error);
            }
            tracing::warn!("lost leadership; stepping down");
        }
    }

    /// Serves until leadership is lost, and returns the reason.
    async fn serve_term(&mut self) -> ReplicasError {
        let raft = self.raft.clone();
        let write = move |changes| {
            let raft = raft.clone();
            async move { raft.client_write(changes).await.map(drop) }
        };
        let replicate = replicate_tables(&self.election.namespaces, &self.state_machine, write);
        let error = tokio::select! {
            error = self.lead() => error,
            never = replicate => match never {},
        };
        self.election.lease.revoke();
        self.election.namespaces.stop(&lost_leadership());
        error
    }

    async fn wait_for_election(&mut self) -> Result<(), ReplicasError> {
        let mut metrics = self.raft.server_metrics();
        loop {
            let elected = metrics.borrow_and_update().state == ServerState::Leader;
            let is_first = elected && self.state_machine.read(Roster::count) == 0;
            if is_first && self.migration.has_lone_leader().await {
                // The StatefulSet replaces that leader only after this replica is ready.
                self.set_role(Role::Follower);
            } else if elected && self.become_leader().await {
                return Ok(());
            } else {
                self.set_role(self.role_without_leadership());
            }
            tokio::select! {
                changed = metrics.changed() => changed.map_err(|_| stopped())?,
                () = sleep(POLL_INTERVAL) => {}
            }
        }
    }

    fn role_without_leadership(&self) -> Role {
        let may_follow =
            *self.election.role.borrow() == Role::Follower || self.migration.is_stable();
        // Raft reports a partitioned replica as the leader until it hears from a new one, so check
        // for recent contact instead.
        if may_follow && self.contact.within(NO_LEADER_TIMEOUT) {
            Role::Follower
        } else {
            Role::Candidate
        }
    }

    /// Starts serving as the leader, and returns false if that is not possible yet. First, a
    /// majority must confirm this leader, and all entries of the previous leader must be applied.
    async fn become_leader(&mut self) -> bool {
        let confirmed = self.raft.ensure_linearizable(ReadPolicy::ReadIndex);
        let error = match timeout(VOTE_HOLDOFF, confirmed).await {
            Ok(result) => result.err().map(|error| error.to_string()),
            Err(elapsed) => Some(elapsed.to_string()),
        };
        if let Some(error) = error {
            tracing::debug!(error, "failed to confirm leadership with a majority");
            return false;
        }
        if !self.migration.leave_dapr() {
            return false;
        }
        self.renew_lease();
        if !self.election.lease.is_valid() {
            return false;
        }
        let roster = self.state_machine.read(Roster::clone);
        let count = roster.count();
        tracing::info!("elected placement leader; waiting for {count} hosts to reconnect");
        self.election.namespaces.take_over(&roster);
        self.set_role(Role::Leader);
        true
    }

    fn set_role(&self, role: Role) {
        let replace = |current: &mut Role| std::mem::replace(current, role) != role;
        if self.election.role.send_if_modified(replace) {
            tracing::debug!(?role, "changed role");
        }
    }

    /// Renews the lease as long as a majority responds. Returns the reason why leadership ended.
    async fn lead(&self) -> ReplicasError {
        let mut metrics = self.raft.metrics();
        loop {
            if metrics.borrow_and_update().state != ServerState::Leader {
                tracing::debug!(
                    reason = "another replica has a newer term",
                    "leadership ended"
                );
                return ReplicasError::Lost;
            }
            self.migration.leave_dapr();
            self.renew_lease();
            tokio::select! {
                () = self.election.lease.expired() => {
                    tracing::debug!(reason = "no majority responded in time", "leadership ended");
                    return ReplicasError::Lost;
                }
                changed = metrics.changed() => {
                    if changed.is_err() {
                        return stopped();
                    }
                }
            }
        }
    }

    fn renew_lease(&self) {
        // Read the clock first, so that any delay before `elapsed` shortens the lease instead of
        // extending it.
        let now = Instant::now();
        let acknowledged = self.raft.metrics().borrow_watched().last_quorum_acked;
        let left = acknowledged.and_then(|moment| QUORUM_TIMEOUT.checked_sub(moment.elapsed()));
        if let Some(left) = left {
            self.election.lease.renew(now + left);
        }
    }

    /// Transfers leadership to another replica if this replica is the leader. The other replicas
    /// then do not have to wait for an election timeout.
    pub(super) async fn transfer_leadership(&mut self) {
        let led = self.election.lease.is_valid();
        self.election.lease.revoke();
        for target in self.transfer_targets() {
            tracing::info!("transferring leadership to {target}");
            // The target rejects the transfer if it has just started.
            if let Err(error) = self.raft.trigger().transfer_leader(target).await {
                tracing::debug!(%error, "failed to transfer leadership");
                continue;
            }
            match timeout(TRANSFER_TIMEOUT, self.transferred()).await {
                Ok(()) => return,
                Err(error) => tracing::debug!(%error, "failed to transfer leadership"),
            }
        }
        if led {
            self.migration.transfer_leadership().await;
        }
    }

    /// Returns the reachable Trilby followers, longest log first. The list is empty if this replica
    /// is not the leader.
    fn transfer_targets(&self) -> Vec<String> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let (Some(replication), Some(heartbeats)) = (&metrics.replication, &metrics.heartbeat)
        else {
            return Vec::new();
        };
        let is_reachable = |id: &String| {
            let last = heartbeats.get(id).copied().flatten();
            let responds = last.is_some_and(|last| last.elapsed() < HEARTBEAT_INTERVAL * 3);
            *id != metrics.id && responds && !self.migration.directory.is_dapr(id)
        };
        let reachable = replication.iter().filter(|(id, _)| is_reachable(id));
        let mut reachable: Vec<_> = reachable.collect();
        reachable.sort_by_key(|(_, log)| std::cmp::Reverse(*log));
        reachable.into_iter().map(|(id, _)| id.clone()).collect()
    }

    async fn transferred(&self) {
        let mut metrics = self.raft.server_metrics();
        while metrics.borrow_and_update().state == ServerState::Leader {
            if metrics.changed().await.is_err() {
                return;
            }
        }
    }
}

fn stopped() -> ReplicasError {
    Fatal::<Types>::Stopped.into()
}
