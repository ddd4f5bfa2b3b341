//! Follows the elections: waits to be elected, serves as the leader, transfers the leadership.

use std::time::Duration;

use openraft::{Instant as _, ReadPolicy, ServerState, async_runtime::WatchReceiver, error::Fatal};
use tokio::time::{Instant, sleep, timeout};
use trilby_placement_core::Roster;

use super::{
    HEARTBEAT_INTERVAL, QUORUM_TIMEOUT, RaftNode, ReplicasError, Types, VOTE_HOLDOFF,
    migration::Migration, peer_server::LeaderContact, replication::replicate_tables,
    state_machine::StateMachine,
};
use crate::{
    election::{ElectionHandle, Role},
    namespaces::lost_leadership,
};

/// Makes this replica serve while it leads.
pub(super) struct LeaderLoop {
    raft: RaftNode,
    election: ElectionHandle,
    state_machine: StateMachine,
    contact: LeaderContact,
    migration: Migration,
}

/// Of two replicas that stand at once, one can win and then be deposed by the higher vote of the other.
/// That is no reason to exit, and is over by this time.
const SPLIT_VOTE_TIME: Duration = Duration::from_secs(1);
/// How often the role is checked if no event comes.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// A follower without a leader for this long is not ready: short enough for health to show a slow
/// election, long enough not to show each.
const NO_LEADER_TIMEOUT: Duration = VOTE_HOLDOFF.saturating_mul(3);
/// How long a leader that stops waits for each follower to take over.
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

    /// Serves whenever it is elected; only once, unless it steps down.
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

    /// Serves until the leadership is lost.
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
            if elected && self.become_leader().await {
                return Ok(());
            }
            self.set_role(self.role_without_leadership());
            tokio::select! {
                changed = metrics.changed() => changed.map_err(|_| stopped())?,
                () = sleep(POLL_INTERVAL) => {}
            }
        }
    }

    fn role_without_leadership(&self) -> Role {
        let may_follow =
            *self.election.role.borrow() == Role::Follower || self.migration.is_stable();
        // Raft calls one that is cut off the leader until it hears of another.
        if may_follow && self.contact.within(NO_LEADER_TIMEOUT) {
            Role::Follower
        } else {
            Role::Candidate
        }
    }

    /// Leads once a majority has confirmed it, and all entries of the previous leader are applied.
    async fn become_leader(&mut self) -> bool {
        let confirmed = self.raft.ensure_linearizable(ReadPolicy::ReadIndex);
        let confirmed = matches!(timeout(VOTE_HOLDOFF, confirmed).await, Ok(Ok(_)));
        if !(confirmed && self.migration.leave_dapr()) {
            return false;
        }
        self.renew_lease();
        if !self.election.lease.is_valid() {
            return false;
        }
        let roster = self.state_machine.read(Roster::clone);
        let count = roster.count();
        tracing::info!("leading: elected by the replicas; waiting for {count} hosts to reconnect");
        self.election.namespaces.take_over(&roster);
        self.set_role(Role::Leader);
        true
    }

    fn set_role(&self, role: Role) {
        self.election
            .role
            .send_if_modified(|current| std::mem::replace(current, role) != role);
    }

    /// Serves as long as a majority responds.
    async fn lead(&self) -> ReplicasError {
        let mut metrics = self.raft.metrics();
        loop {
            if metrics.borrow_and_update().state != ServerState::Leader {
                return ReplicasError::Lost;
            }
            self.migration.leave_dapr();
            self.renew_lease();
            tokio::select! {
                () = self.election.lease.expired() => return ReplicasError::Lost,
                changed = metrics.changed() => {
                    if changed.is_err() {
                        return stopped();
                    }
                }
            }
        }
    }

    fn renew_lease(&self) {
        // In this order: time that passes between the two shortens the lease.
        let now = Instant::now();
        let acknowledged = self.raft.metrics().borrow_watched().last_quorum_acked;
        let left = acknowledged.and_then(|moment| QUORUM_TIMEOUT.checked_sub(moment.elapsed()));
        if let Some(left) = left {
            self.election.lease.renew(now + left);
        }
    }

    /// Lets another replica lead at once, if this one does, rather than after an election timeout.
    pub(super) async fn transfer_leadership(&mut self) {
        let led = self.election.lease.is_valid();
        self.election.lease.revoke();
        for target in self.transfer_targets() {
            tracing::info!("transferring the leadership to {target}");
            // It refuses if it has just started.
            let requested = self.raft.trigger().transfer_leader(target).await.is_ok();
            if requested && timeout(TRANSFER_TIMEOUT, self.transferred()).await.is_ok() {
                return;
            }
        }
        if led {
            self.migration.transfer_leadership().await;
        }
    }

    /// The reachable followers of our kind, those with the longest log first; none if this one is a follower.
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
