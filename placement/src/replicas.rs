//! Leader election among several replicas, using openraft (docs/adr/0008).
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
//! As in Dapr, nothing is stored on disk. Two rules keep the election safe without persistence:
//!
//! - After a majority acknowledges a message, the leader may serve for [`timing::QUORUM_TIMEOUT`], measured
//!   from when it sent the message. After a follower hears from a leader, the follower refuses to
//!   vote for the duration of [`VOTE_HOLDOFF`]. The holdoff is longer than the timeout, so two
//!   leaders never serve at the same time.
//! - After a replica starts, it neither votes nor follows a leader for the duration of
//!   [`VOTE_HOLDOFF`], because it does not remember which leader it has acknowledged.
//!
//! Replicas that have restarted can elect a leader that lacks committed entries. A replica that
//! still has such entries discards its log and starts again, as after a restart.

mod connections;
mod error;
mod leader_loop;
mod log;
mod message;
mod migration;
mod peer_client;
mod peer_server;
mod replication;
mod state_machine;
mod timing;
mod types;

use std::{sync::Arc, time::Duration};

use openraft::{Config, ConfigError, Raft, SnapshotPolicy};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, sleep_until},
};
use tokio_util::sync::CancellationToken;
use trilby_identity::Listener;
use trilby_placement_core::Peers;
use trilby_runtime::{Health, LoopMonitor};

pub use self::error::ReplicasError;
use self::{
    connections::Connections,
    leader_loop::LeaderLoop,
    log::Log,
    migration::Migration,
    peer_client::PeerClients,
    peer_server::{LeaderContact, PeerServer},
    state_machine::{RaftNode, StateMachine},
    timing::{HANDSHAKE_TIMEOUT, HEARTBEAT_INTERVAL, MIN_ELECTION_TIMEOUT, VOTE_HOLDOFF},
};
use crate::{
    election::ElectionHandle,
    namespaces::lost_leadership,
    own_address::{OwnAddressError, resolve},
    role::Role,
    security::Tls,
};

/// This replica's participation in a Raft election with its peers.
#[derive(Debug)]
pub(crate) struct Replicas {
    peers: Arc<Peers>,
    migration: Migration,
    tls: Option<Tls>,
    config: Arc<Config>,
    health: Health,
}

// === impl Replicas ===

impl Replicas {
    /// Prepares the election. All replicas must serve sidecars on port `api`.
    pub(crate) fn new(
        peers: Peers,
        api: u16,
        tls: Option<Tls>,
        health: Health,
    ) -> Result<Self, ReplicasError> {
        let peers = Arc::new(peers);
        let client = tls.as_ref().map(|tls| tls.client.clone());
        Ok(Self {
            migration: Migration::new(Arc::clone(&peers), api, client),
            peers,
            tls,
            config: Arc::new(config()?),
            health,
        })
    }

    /// Takes part in the election until `stopping` is canceled. Then transfers leadership, if this
    /// replica is the leader.
    pub(crate) async fn run(
        self,
        election: ElectionHandle,
        stopping: CancellationToken,
    ) -> Result<(), ReplicasError> {
        loop {
            self.run_node(election.clone(), &stopping).await?;
            if stopping.is_cancelled() {
                return Ok(());
            }
            tracing::warn!("the leader lacks entries of this replica's log; discarding the log");
            election.lease.revoke();
            election.namespaces.stop(&lost_leadership());
            election.role.send_replace(Role::Candidate);
        }
    }

    /// Runs a Raft node with an empty log until `stopping` is canceled. Returns earlier if the log
    /// has diverged from the leader's.
    async fn run_node(
        &self,
        election: ElectionHandle,
        stopping: &CancellationToken,
    ) -> Result<(), ReplicasError> {
        let Some(listener) = stopping.run_until_cancelled(self.listen()).await else {
            return Ok(());
        };
        let listener = listener?;
        let state_machine = StateMachine::default();
        let (raft, log) = self.start(state_machine.clone()).await?;
        let diverged = CancellationToken::new();
        let contact = LeaderContact::default();
        let migration = self.migration.clone();
        let mut tasks = JoinSet::new();
        let holdoff_end = Instant::now() + VOTE_HOLDOFF;
        let own = self.tls.as_ref().map(|tls| tls.own.clone());
        let server = PeerServer {
            raft: raft.clone(),
            log,
            diverged: diverged.clone(),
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
        let result = tokio::select! {
            result = leader_loop.run() => result,
            () = stopping.cancelled() => Ok(()),
            () = diverged.cancelled() => Ok(()),
        };
        if !diverged.is_cancelled() {
            leader_loop.transfer_leadership().await;
        }
        // Close the port now, so that peers get a connection error instead of a timeout.
        tasks.shutdown().await;
        if let Err(error) = raft.shutdown().await {
            tracing::debug!(%error, "failed to shut down Raft node");
        }
        result
    }

    async fn listen(&self) -> Result<Listener, OwnAddressError> {
        let address = resolve(self.peers.own_address()).await?;
        let tls = self.tls.as_ref().map(|tls| tls.server.clone());
        let listener = Listener::bind(&[address], tls).await;
        let listener = listener.map(|bound| bound.with_first_call_timeout(HANDSHAKE_TIMEOUT));
        listener.map_err(|source| OwnAddressError::Listen { address, source })
    }

    async fn start(&self, state_machine: StateMachine) -> Result<(RaftNode, Log), ReplicasError> {
        let own = self.peers.own().to_owned();
        let config = Arc::clone(&self.config);
        let log = Log::new(self.peers.ids().map(ToOwned::to_owned).collect());
        let tls = self.tls.as_ref().map(|tls| tls.client.clone());
        let clients = PeerClients {
            connections: Connections::new(tls, self.migration.clone()),
            health: self.health.clone(),
            log: log.clone(),
        };
        let raft = Raft::new(own, config, clients, log.clone(), state_machine).await;
        let raft = raft.map_err(|error| ReplicasError::Broken(error.to_string()))?;
        Ok((raft, log))
    }
}

fn config() -> Result<Config, ConfigError> {
    let config = Config {
        cluster_name: "placement".into(),
        heartbeat_interval: milliseconds(HEARTBEAT_INTERVAL),
        election_timeout_min: milliseconds(MIN_ELECTION_TIMEOUT),
        // openraft also uses this as the time for which the followers of a leader do not vote.
        election_timeout_max: milliseconds(VOTE_HOLDOFF),
        install_snapshot_timeout: milliseconds(VOTE_HOLDOFF),
        enable_pre_vote: Some(true),
        // Elections are enabled when the startup holdoff is over.
        enable_elect: false,
        // A replica has an empty log after a restart.
        allow_log_reversion: Some(true),
        // Entries are at most 256 KiB, so a message stays well below its size limit.
        max_payload_entries: 8,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(64),
        max_in_snapshot_log_to_keep: 16,
        replication_lag_threshold: 128,
        // There are only a few messages per second, so longer queues would waste memory.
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

/// Enables elections at `holdoff_end`, when the no-voting period after startup ends. Starts an
/// election immediately if this replica has not heard from a leader by then.
async fn enable_elections(raft: RaftNode, holdoff_end: Instant) -> ! {
    // Wait slightly longer, so that replicas that started a little later can also vote.
    sleep_until(holdoff_end + HEARTBEAT_INTERVAL).await;
    raft.runtime_config().elect(true);
    let with_pre_vote = true;
    // This fails only if the Raft node has stopped, which the leader loop reports.
    let _ = raft.trigger().elect(with_pre_vote).await;
    std::future::pending().await
}

/// Fails the liveness check if openraft's main loop stops handling requests.
async fn monitor_raft(raft: RaftNode, monitor: LoopMonitor) -> ! {
    loop {
        let iteration = monitor.iteration();
        // This fails only if the Raft node has stopped, which the leader loop reports.
        let _ = raft.with_raft_state(|_| ()).await;
        drop(iteration);
        sleep(VOTE_HOLDOFF).await;
    }
}

#[cfg(test)]
mod tests {
    use std::ops::RangeInclusive;

    use futures::{SinkExt, StreamExt};
    use openraft::{
        LogId, Vote,
        async_runtime::WatchReceiver,
        entry::RaftEntry,
        raft::{AppendEntriesRequest, StreamAppendError, StreamAppendResult},
        vote::RaftLeaderId,
    };
    use rstest::rstest;
    use tokio::{
        io::copy_bidirectional,
        net::{TcpListener, TcpStream},
        sync::watch,
        time::timeout,
    };
    use trilby_test_process::Wait;

    use super::{
        message::{Reply, Request},
        types::{History, Types},
        *,
    };
    use crate::{LeaderLease, Namespaces, shared::test_config};

    /// Waits until there is exactly one leader and it is not `former`. Returns the leader's index.
    async fn sole_leader(roles: &[watch::Receiver<Role>], former: Option<usize>) -> usize {
        let sole = async || {
            let leads = |replica: &usize| *roles[*replica].borrow() == Role::Leader;
            match (0..roles.len()).filter(leads).collect::<Vec<_>>()[..] {
                [leader] if Some(leader) != former => Some(leader),
                _ => None,
            }
        };
        wait("a new leader is elected").find(sole).await.unwrap()
    }

    fn wait(condition: &str) -> Wait<'_> {
        Wait::new(condition, Duration::from_mins(1)).every(HEARTBEAT_INTERVAL)
    }

    /// Three replicas on loopback, which start one by one.
    struct Cluster {
        entries: [String; 3],
    }

    struct Replica {
        role: watch::Receiver<Role>,
        health: Health,
        _task: JoinSet<Result<(), ReplicasError>>,
    }

    const IDS: [&str; 3] = ["a", "b", "c"];

    impl Cluster {
        fn new() -> Self {
            let entry = |id| format!("{id}=127.0.0.1:{}", trilby_fake_kube::uptime::free_port());
            Self {
                entries: IDS.map(entry),
            }
        }

        fn start(&self, id: &str) -> Replica {
            let peers = Peers::parse(id, self.entries.iter().map(String::as_str)).unwrap();
            let health = Health::default();
            let replicas = Replicas::new(peers, 0, None, health.clone()).unwrap();
            let (sender, role) = watch::channel(Role::Candidate);
            let lease = LeaderLease::none();
            let election = ElectionHandle {
                role: sender,
                namespaces: Namespaces::new(test_config(lease.clone())).0,
                lease,
                steps_down: true,
            };
            let mut task = JoinSet::new();
            task.spawn(replicas.run(election, CancellationToken::new()));
            Replica {
                role,
                health,
                _task: task,
            }
        }
    }

    #[tokio::test]
    async fn a_leader_with_a_stalled_loop_is_replaced() {
        let cluster = Cluster::new();
        let replicas = IDS.map(|id| cluster.start(id));
        let roles = replicas.each_ref().map(|replica| replica.role.clone());
        let leader = sole_leader(&roles, None).await;
        let _stalled = replicas[leader].health.monitor("test").iteration();
        let next = sole_leader(&roles, Some(leader)).await;
        assert!(replicas[next].health.is_live());
    }

    /// The relays make a new connection take longer than a request may, as a slow link does.
    #[tokio::test]
    async fn leader_is_elected_although_connecting_is_slow() {
        let direct = Cluster::new();
        let mut relays = JoinSet::new();
        let mut relayed = Vec::new();
        for entry in &direct.entries {
            let (id, address) = entry.split_once('=').unwrap();
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            relayed.push(format!("{id}={}", listener.local_addr().unwrap()));
            relays.spawn(relay_slowly(listener, address.to_owned()));
        }
        let replicas = [0, 1, 2].map(|own| {
            let mut entries: [String; 3] = relayed.clone().try_into().unwrap();
            entries[own].clone_from(&direct.entries[own]);
            Cluster { entries }.start(IDS[own])
        });
        sole_leader(
            &replicas.each_ref().map(|replica| replica.role.clone()),
            None,
        )
        .await;
    }

    async fn relay_slowly(listener: TcpListener, to: String) {
        let mut connections = JoinSet::new();
        while let Ok((mut client, _)) = listener.accept().await {
            let to = to.clone();
            connections.spawn(async move {
                tokio::time::sleep(2 * HEARTBEAT_INTERVAL).await;
                copy_bidirectional(&mut client, &mut TcpStream::connect(to).await?).await
            });
        }
    }

    /// Sends an append request to replica `b`, and repeats it until Raft has handled it.
    async fn append(
        cluster: &Cluster,
        history: History,
        request: AppendEntriesRequest<Types>,
    ) -> StreamAppendResult<Types> {
        let (_, address) = cluster.entries[1].split_once('=').unwrap();
        let request = message::write(&Request::Append(history, request)).unwrap();
        let send = async || {
            let mut peer = message::framed(TcpStream::connect(address).await.ok()?);
            peer.send(request.clone()).await.ok()?;
            message::read(&peer.next().await?.ok()?).ok()
        };
        let handled = async || match send().await {
            Some(Reply::Append(result)) => Some(result),
            _ => None,
        };
        wait("the replica handles the request")
            .find(handled)
            .await
            .unwrap()
    }

    /// Returns the request with which the leader of term 1 replicates and commits `indexes`.
    pub(super) fn entries_of(
        leader: &str,
        indexes: RangeInclusive<u64>,
    ) -> AppendEntriesRequest<Types> {
        let id = |index| match index {
            0 => LogId::new(RaftLeaderId::new(0, String::new()), 0),
            _ => LogId::new(RaftLeaderId::new(1, leader.to_owned()), index),
        };
        AppendEntriesRequest {
            vote: Vote::new_committed(1, leader.to_owned()),
            prev_log_id: Some(id(indexes.start() - 1)),
            leader_commit: Some(id(*indexes.end())),
            entries: indexes.map(id).map(RaftEntry::new_blank).collect(),
        }
    }

    /// Another leader may still count the replica's acknowledgment from before its restart.
    #[tokio::test]
    async fn a_started_replica_follows_no_leader_until_the_holdoff_has_passed() {
        let cluster = Cluster::new();
        let started = Instant::now();
        let _replica = cluster.start("b");
        let appended = append(&cluster, History::random(), entries_of("a", 1..=1)).await;
        assert!(appended.is_ok() && started.elapsed() >= VOTE_HOLDOFF);
    }

    #[rstest]
    #[case::another_leader("c")]
    #[case::the_same_leader_in_the_same_term("a")]
    #[tokio::test]
    async fn a_survivor_takes_the_log_of_a_restarted_majority(#[case] leader: &str) {
        let cluster = Cluster::new();
        let _survivor = cluster.start("b");
        let before = History::random();
        append(&cluster, before, entries_of("a", 1..=3))
            .await
            .unwrap();

        let after = History::random();
        let gap = append(&cluster, after, entries_of(leader, 3..=4)).await;
        assert!(
            matches!(gap, Err(StreamAppendError::Conflict(_))),
            "{gap:?}"
        );
        append(&cluster, after, entries_of(leader, 1..=4))
            .await
            .unwrap();
    }

    /// Checks that an isolated replica does not start a new Raft term. With a higher term, the
    /// replica would force the leader to step down when it reconnects.
    #[tokio::test(start_paused = true)]
    async fn isolated_replica_does_not_start_a_new_term() {
        let entries = ["a=127.0.0.1:1", "b=127.0.0.1:2", "c=127.0.0.1:3"];
        let peers = Peers::parse("c", entries).unwrap();
        let replicas = Replicas::new(peers, 0, None, Health::default()).unwrap();
        let (raft, _) = replicas.start(StateMachine::default()).await.unwrap();
        let elections = enable_elections(raft.clone(), Instant::now());
        let _ = timeout(VOTE_HOLDOFF * 10, elections).await;
        assert!(raft.is_initialized().await.unwrap());
        assert_eq!(raft.metrics().borrow_watched().current_term, 0);
    }
}
