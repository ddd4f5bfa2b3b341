//! The election among several replicas, by openraft (docs/adr/0008).
//!
//! ```text
//!     other replicas ──► [peer_server] ──► Raft ◄── [log], [state_machine]: in memory
//!     other replicas ◄── [peer_client] ◄────┘ │
//!                                             ▼ the leader, and when a majority last responded
//!                                    [leader_loop]: role, leader lease, [replication] of tables
//!
//!     replicas of Dapr's placement ◄─► [migration]
//! ```
//!
//! Nothing is stored on disk, as in Dapr. Two rules make up for it:
//!
//! - A leader serves for [`QUORUM_TIMEOUT`] after it sent the last message that a majority
//!   answered. A follower does not vote for [`VOTE_HOLDOFF`], which is longer, after it heard from a
//!   leader. So two leaders never serve at the same time.
//! - A replica does not vote for [`VOTE_HOLDOFF`] after its start either, since it does not know its
//!   earlier votes.

mod leader_loop;
mod log;
mod message;
mod migration;
mod peer_client;
mod peer_server;
mod replication;
mod state_machine;

use std::{convert::Infallible, sync::Arc, time::Duration};

use openraft::{Config, ConfigError, EmptyNode, Raft, SnapshotPolicy, error::Fatal};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, sleep_until},
};
use tokio_util::sync::CancellationToken;
use trilby_identity::Listener;
use trilby_placement_core::Peers;
use trilby_runtime::{Health, LoopMonitor};

use self::{
    leader_loop::LeaderLoop,
    log::Log,
    message::Changes,
    migration::Migration,
    peer_client::PeerClients,
    peer_server::{LeaderContact, PeerServer},
    state_machine::StateMachine,
};
use crate::{
    election::ElectionHandle,
    own_address::{OwnAddressError, resolve},
    security::Tls,
};

openraft::declare_raft_types!(
    /// The types of openraft's messages.
    pub(crate) Types:
        D = Changes,
        R = (),
        NodeId = String,
        Node = EmptyNode,
);

/// This replica's Raft node.
type RaftNode = Raft<Types, StateMachine>;

/// How long a replica does not vote after it heard from a leader, or started.
const VOTE_HOLDOFF: Duration = Duration::from_secs(2);
/// How long a leader goes on without answers of a majority, from when it sent the last message that
/// one answered; shorter than [`VOTE_HOLDOFF`] by more than two clocks can differ.
const QUORUM_TIMEOUT: Duration = Duration::from_millis(1800);
/// Between two heartbeats of a leader; also the timeout of a message between replicas.
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(400);
/// After the holdoff each follower waits for a random time up to this before it begins an election.
const MIN_ELECTION_TIMEOUT: Duration = Duration::from_millis(600);
/// Connections of other replicas without a request for this long are closed.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// This replica among its peers.
#[derive(Debug)]
pub(crate) struct Replicas {
    peers: Arc<Peers>,
    migration: Migration,
    tls: Option<Tls>,
    config: Arc<Config>,
    health: Health,
}

/// Why this replica cannot take part in the election.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ReplicasError {
    /// The settings of the election are inconsistent.
    #[error("preparing the election")]
    Config(#[from] ConfigError),
    /// The address of this replica cannot be used.
    #[error(transparent)]
    OwnAddress(#[from] OwnAddressError),
    /// The Raft node stopped.
    #[error("taking part in the election: {0}")]
    Broken(String),
    /// Another replica leads now, or a majority of them is unreachable. The state of this one is
    /// outdated, so it restarts.
    #[error("lost leadership")]
    Lost,
}

// === impl Replicas ===

impl Replicas {
    /// All replicas serve sidecars on port `api`.
    pub(crate) fn new(
        peers: Peers,
        api: u16,
        tls: Option<Tls>,
        health: Health,
    ) -> Result<Self, ReplicasError> {
        let (peers, client) = (Arc::new(peers), tls.as_ref().map(|tls| tls.client.clone()));
        Ok(Self {
            migration: Migration::new(Arc::clone(&peers), api, client),
            peers,
            tls,
            config: Arc::new(config()?),
            health,
        })
    }

    /// Takes part until `stopping`, then transfers the leadership if it has it.
    pub(crate) async fn run(
        self,
        election: ElectionHandle,
        stopping: CancellationToken,
    ) -> Result<(), ReplicasError> {
        let Some(listener) = stopping.run_until_cancelled(self.listen()).await else {
            return Ok(());
        };
        let listener = listener?;
        let state_machine = StateMachine::default();
        let raft = self.start(state_machine.clone()).await?;
        let (contact, migration) = (LeaderContact::default(), self.migration);
        let (mut tasks, holdoff_end) = (JoinSet::new(), Instant::now() + VOTE_HOLDOFF);
        let own = self.tls.map(|tls| tls.own);
        let server = PeerServer {
            raft: raft.clone(),
            own,
            contact: contact.clone(),
            migration: migration.clone(),
            holdoff_end,
        };
        let monitor = self.health.monitor("placement-raft");
        tasks.spawn(monitor.clone().instrument(server.serve(listener)));
        tasks.spawn(monitor_raft(raft.clone(), monitor));
        tasks.spawn(enable_elections(raft.clone(), holdoff_end));
        tasks.spawn(migration.clone().run(holdoff_end));
        let mut leader_loop =
            LeaderLoop::new(raft.clone(), election, state_machine, contact, migration);
        let result = stopping.run_until_cancelled(leader_loop.run()).await;
        leader_loop.transfer_leadership().await;
        // Peers see a closed port at once, rather than a timeout.
        tasks.shutdown().await;
        if let Err(error) = raft.shutdown().await {
            tracing::debug!(%error, "the Raft node did not stop cleanly");
        }
        result.unwrap_or(Ok(()))
    }

    async fn listen(&self) -> Result<Listener, OwnAddressError> {
        let address = resolve(self.peers.own_address()).await?;
        let tls = self.tls.as_ref().map(|tls| tls.server.clone());
        let listener = Listener::bind(&[address], tls).await;
        listener.map_err(|source| OwnAddressError::Listen { address, source })
    }

    async fn start(&self, state_machine: StateMachine) -> Result<RaftNode, ReplicasError> {
        let (own, config) = (self.peers.own().to_owned(), Arc::clone(&self.config));
        let clients = PeerClients {
            tls: self.tls.as_ref().map(|tls| tls.client.clone()),
            migration: self.migration.clone(),
            health: self.health.clone(),
        };
        let log = Log::new(self.peers.ids().map(ToOwned::to_owned).collect());
        let raft = Raft::new(own, config, clients, log, state_machine).await;
        raft.map_err(|error| ReplicasError::Broken(error.to_string()))
    }
}

impl From<Fatal<Types>> for ReplicasError {
    fn from(error: Fatal<Types>) -> Self {
        Self::Broken(error.to_string())
    }
}

fn config() -> Result<Config, ConfigError> {
    let config = Config {
        cluster_name: "placement".into(),
        heartbeat_interval: milliseconds(HEARTBEAT_INTERVAL),
        election_timeout_min: milliseconds(MIN_ELECTION_TIMEOUT),
        // Also the time in which followers of a leader do not vote.
        election_timeout_max: milliseconds(VOTE_HOLDOFF),
        install_snapshot_timeout: milliseconds(VOTE_HOLDOFF),
        enable_pre_vote: Some(true),
        // Until the holdoff is over.
        enable_elect: false,
        // A replica has an empty log after a restart.
        allow_log_reversion: Some(true),
        // Entries are at most 256 KiB; replicas of the previous release accept messages of 4 MiB.
        max_payload_entries: 8,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(64),
        max_in_snapshot_log_to_keep: 16,
        replication_lag_threshold: 128,
        // A few messages a second: longer queues would only take memory.
        api_channel_size: Some(64),
        notification_channel_size: Some(256),
        state_machine_channel_size: Some(64),
        api_batch_capacity: Some(16),
        max_append_entries: Some(16),
        ..Config::default()
    };
    config.validate()
}

fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Lets a replica stand for election once it may vote; at once, if it has not heard from a leader by then.
async fn enable_elections(raft: RaftNode, holdoff_end: Instant) -> Infallible {
    // By then replicas that started a little later vote as well.
    sleep_until(holdoff_end + HEARTBEAT_INTERVAL).await;
    raft.runtime_config().elect(true);
    let with_pre_vote = true;
    // It fails if the Raft node has stopped, which the leader loop reports.
    let _ = raft.trigger().elect(with_pre_vote).await;
    std::future::pending().await
}

/// Fails liveness if the main loop of the Raft node, which openraft spawns, stops handling requests.
async fn monitor_raft(raft: RaftNode, monitor: LoopMonitor) -> Infallible {
    loop {
        let iteration = monitor.iteration();
        // It fails if the Raft node has stopped, which the leader loop reports.
        let _ = raft.with_raft_state(|_| ()).await;
        drop(iteration);
        sleep(VOTE_HOLDOFF).await;
    }
}

#[cfg(test)]
mod tests {
    use openraft::async_runtime::WatchReceiver;
    use tokio::{sync::watch, time::timeout};

    use super::*;
    use crate::{LeaderLease, Namespaces, Role, shared::test_config};

    /// Waits until exactly one replica leads, and that is not `former`.
    async fn sole_leader(roles: &[watch::Receiver<Role>], former: Option<usize>) -> usize {
        let deadline = Instant::now() + Duration::from_mins(1);
        loop {
            let leads = |replica: &usize| *roles[*replica].borrow() == Role::Leader;
            match (0..roles.len()).filter(leads).collect::<Vec<_>>()[..] {
                [leader] if Some(leader) != former => return leader,
                _ => assert!(Instant::now() < deadline, "no other replica leads"),
            }
            sleep(HEARTBEAT_INTERVAL).await;
        }
    }

    #[tokio::test]
    async fn a_leader_with_a_stalled_loop_is_replaced() {
        let ids = ["a", "b", "c"];
        let entries =
            ids.map(|id| format!("{id}=127.0.0.1:{}", trilby_faults::uptime::free_port()));
        let (healths, mut tasks) = (ids.map(|_| Health::default()), JoinSet::new());
        let roles = [0, 1, 2].map(|replica| {
            let peers = Peers::parse(ids[replica], entries.iter().map(String::as_str)).unwrap();
            let replicas = Replicas::new(peers, 0, None, healths[replica].clone()).unwrap();
            let ((role, receiver), lease) = (watch::channel(Role::Candidate), LeaderLease::none());
            let election = ElectionHandle {
                role,
                namespaces: Namespaces::new(test_config(lease.clone())).0,
                lease,
                steps_down: true,
            };
            tasks.spawn(replicas.run(election, CancellationToken::new()));
            receiver
        });
        let leader = sole_leader(&roles, None).await;
        let _stalled = healths[leader].monitor("test").iteration();
        let next = sole_leader(&roles, Some(leader)).await;
        assert!(healths[next].is_live());
    }

    /// With a term of its own it would depose a leader as soon as that reaches it.
    #[tokio::test(start_paused = true)]
    async fn a_replica_that_reaches_nobody_begins_no_term() {
        let entries = ["a=127.0.0.1:1", "b=127.0.0.1:2", "c=127.0.0.1:3"];
        let peers = Peers::parse("c", entries).unwrap();
        let replicas = Replicas::new(peers, 0, None, Health::default()).unwrap();
        let raft = replicas.start(StateMachine::default()).await.unwrap();
        let elections = enable_elections(raft.clone(), Instant::now());
        let _ = timeout(VOTE_HOLDOFF * 10, elections).await;
        assert!(raft.is_initialized().await.unwrap());
        assert_eq!(raft.metrics().borrow_watched().current_term, 0);
    }
}
