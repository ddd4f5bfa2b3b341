//! Serves the requests of the other replicas.

use std::{io, sync::Arc, time::Duration};

use futures::{SinkExt, StreamExt};
use openraft::{
    Snapshot,
    entry::RaftEntry,
    raft::{AppendEntriesRequest, AppendError, VoteRequest},
};
use parking_lot::Mutex;
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    sync::Semaphore,
    task::JoinSet,
    time::{Instant, timeout},
};
use tokio_util::sync::CancellationToken;
use tonic::transport::server::Connected;
use tracing::Instrument;
use trilby_identity::{Connection, Listener};
use trilby_identity_core::SpiffeId;

use super::{
    log::{Diverged, Log},
    message::{self, Reply, Request},
    migration::{Migration, begins_request},
    state_machine::RaftNode,
    timing::IDLE_TIMEOUT,
    types::Types,
};

/// The server for Raft requests from the other replicas.
#[derive(Clone)]
pub(super) struct PeerServer {
    pub(super) raft: RaftNode,
    pub(super) log: Log,
    /// The server cancels this token if the log has diverged from the leader's.
    pub(super) diverged: CancellationToken,
    /// The SPIFFE ID that clients must present, or `None` without TLS.
    pub(super) own: Option<SpiffeId>,
    pub(super) contact: LeaderContact,
    pub(super) migration: Migration,
    /// The end of the startup period during which this replica refuses all requests.
    pub(super) holdoff_end: Instant,
}

/// The time at which this replica last heard from a leader. Clones share the same value.
#[derive(Clone, Debug, Default)]
pub(super) struct LeaderContact(Arc<Mutex<Option<Instant>>>);

/// The maximum number of open peer connections. Each replica needs only a few.
const MAX_CONNECTIONS: usize = 64;

// === impl PeerServer ===

impl PeerServer {
    pub(super) async fn serve(self, mut listener: Listener) -> ! {
        let permits = Arc::new(Semaphore::new(MAX_CONNECTIONS));
        let mut connections = JoinSet::new();
        let mut was_full = false;
        loop {
            tokio::select! {
                connection = listener.next() => {
                    let address = connection.connect_info().address();
                    let Ok(permit) = Arc::clone(&permits).try_acquire_owned() else {
                        // Log only once, because rejected clients retry.
                        if !std::mem::replace(&mut was_full, true) {
                            tracing::warn!(%address, "rejecting peer connections: the limit of {MAX_CONNECTIONS} is \
                                 reached");
                        }
                        continue;
                    };
                    was_full = false;
                    let server = self.clone();
                    let task = async move {
                        let _permit = permit;
                        if let Err(error) = server.serve_connection(connection).await {
                            tracing::debug!(%error, "failed to serve peer connection");
                        }
                    };
                    let span = tracing::info_span!("raft", peer = %address);
                    connections.spawn(task.instrument(span));
                }
                Some(_) = connections.join_next() => {}
            }
        }
    }

    async fn serve_connection(&self, connection: Connection) -> io::Result<()> {
        let peer = connection.connect_info();
        if self.own.is_some() && peer.spiffe_id() != self.own.as_ref() {
            return Err(io::Error::other(
                "the client certificate does not belong to a placement replica",
            ));
        }
        // Mark the connection as in use. The idle timeout below closes it.
        let _call = peer.call();
        let mut connection = BufReader::with_capacity(2, connection);
        if begins_request(timeout(IDLE_TIMEOUT, connection.fill_buf()).await??) {
            return self
                .migration
                .serve(connection, || self.contact.record())
                .await;
        }
        let mut messages = message::framed(connection);
        while let Some(bytes) = timeout(IDLE_TIMEOUT, messages.next()).await? {
            let reply = self.handle_request(message::read(&bytes?)?).await;
            messages.send(message::write(&reply)?).await?;
        }
        Ok(())
    }

    async fn handle_request(&self, request: Request) -> Reply {
        if Instant::now() < self.holdoff_end {
            return Reply::Failed("this replica has just started".into());
        }
        if self.check_leader(&request).is_err() {
            self.diverged.cancel();
        }
        let raft = &self.raft;
        match request {
            _ if self.diverged.is_cancelled() => {
                Reply::Failed("this replica is discarding its log".into())
            }
            Request::Append(_, request) => self.append(request).await,
            Request::PreVote(request) if self.is_better_candidate(&request) => {
                Reply::Failed("this replica will take over from the Dapr leader".into())
            }
            Request::Vote(request) => reply(raft.vote(request).await, Reply::Vote),
            Request::PreVote(request) => reply(raft.pre_vote(request).await, Reply::Vote),
            Request::Snapshot {
                vote, meta, roster, ..
            } => {
                let snapshot = Snapshot {
                    meta,
                    snapshot: roster,
                };
                reply(
                    raft.install_full_snapshot(vote, snapshot).await,
                    Reply::Snapshot,
                )
            }
            Request::Transfer(request) => {
                reply(raft.handle_transfer_leader(request).await, Reply::Transfer)
            }
        }
    }

    fn check_leader(&self, request: &Request) -> Result<(), Diverged> {
        match request {
            Request::Append(history, request) => {
                let entries = request.entries.iter().map(RaftEntry::log_id);
                let ids = entries.chain(request.prev_log_id.clone());
                let ids = ids.chain(request.leader_commit.clone());
                self.log.follow(&request.vote, *history, ids)
            }
            Request::Snapshot {
                history,
                vote,
                meta,
                ..
            } => self.log.follow(vote, *history, meta.last_log_id.clone()),
            Request::Vote(_) | Request::PreVote(_) | Request::Transfer(_) => Ok(()),
        }
    }

    /// Returns true if this replica should succeed the Dapr leader, rather than the candidate that
    /// sent `other`. The replica with the higher ID is preferred. A rolling update replaces that
    /// replica first, so it is already ready and sidecars can reach it immediately.
    fn is_better_candidate(&self, other: &VoteRequest<Types>) -> bool {
        self.migration.follows_dapr() && *self.raft.node_id() > other.vote.leader_id.node_id
    }

    async fn append(&self, mut request: AppendEntriesRequest<Types>) -> Reply {
        // openraft keeps the commit index of a request even if it rejects the entries. A restarted
        // replica can be elected without them, and would then apply entries that do not exist. So the
        // replica commits only entries that it already has. The next heartbeat commits the new ones.
        let matching = request
            .prev_log_id
            .clone()
            .filter(|id| self.log.contains(id));
        request.leader_commit = request.leader_commit.min(matching);
        let response = self.raft.append_entries(request).await;
        // A higher vote means that the sender is no longer the leader.
        if !matches!(response, Err(_) | Ok(Err(AppendError::HigherVote(_)))) {
            self.contact.record();
            if !self.migration.leave_dapr() {
                return Reply::Failed("the Dapr leader has not stepped down yet".into());
            }
        }
        reply(response, |result| Reply::Append(result.map_err(Into::into)))
    }
}

fn reply<A, E: std::fmt::Display>(result: Result<A, E>, make: impl Fn(A) -> Reply) -> Reply {
    result.map_or_else(|error| Reply::Failed(error.to_string()), make)
}

// === impl LeaderContact ===

impl LeaderContact {
    fn record(&self) {
        *self.0.lock() = Some(Instant::now());
    }

    /// Returns true if this replica has heard from a leader within `time`.
    pub(super) fn within(&self, time: Duration) -> bool {
        self.0.lock().is_some_and(|last| last.elapsed() < time)
    }
}

#[cfg(test)]
mod tests {
    use futures::stream;
    use openraft::raft::VoteResponse;
    use tokio::net::{TcpListener, TcpStream};
    use trilby_runtime::Health;

    use super::*;
    use crate::replicas::{Peers, Replicas, StateMachine, tests::entries_of};

    /// Acts as a replica that grants every vote and acknowledges no entry.
    async fn run_voter(listener: TcpListener) -> ! {
        let mut connections = JoinSet::new();
        loop {
            let (connection, _) = listener.accept().await.unwrap();
            connections.spawn(grant_votes(connection));
        }
    }

    async fn grant_votes(connection: TcpStream) -> io::Result<()> {
        let mut messages = message::framed(connection);
        while let Some(bytes) = messages.next().await {
            if let Request::Vote(request) = message::read(&bytes?)? {
                let granted = VoteResponse::new(request.vote, None, true);
                messages
                    .send(message::write(&Reply::Vote(granted))?)
                    .await?;
            }
        }
        Ok(())
    }

    /// Returns the server of replica `b`, which has an empty log and is about to win an election.
    async fn candidate(voter: &TcpListener) -> PeerServer {
        let entry = format!("c={}", voter.local_addr().unwrap());
        let peers = Peers::parse("b", ["a=127.0.0.1:1", "b=127.0.0.1:2", &entry]).unwrap();
        let replicas = Replicas::new(peers, 0, None, Health::default()).unwrap();
        let (raft, log) = replicas.start(StateMachine::default()).await.unwrap();
        raft.runtime_config().pre_vote(false);
        raft.runtime_config().elect(true);
        raft.trigger().elect(false).await.unwrap();
        PeerServer {
            raft,
            log,
            diverged: CancellationToken::new(),
            own: None,
            contact: LeaderContact::default(),
            migration: replicas.migration,
            holdoff_end: Instant::now(),
        }
    }

    /// Two restarted replicas elect a leader while the former leader still sends requests. One of the
    /// requests must arrive before the new leader has stored its first entry, so the test sends many.
    #[tokio::test]
    async fn a_replica_does_not_commit_entries_that_it_lacks() {
        let voter = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = candidate(&voter).await;
        let late =
            stream::repeat(entries_of("a", 7..=7)).for_each_concurrent(64, async |request| {
                assert!(matches!(
                    server.append(request).await,
                    Reply::Append(Err(_))
                ));
            });
        let raft = &server.raft;
        let wait = raft.wait(Some(Duration::from_secs(20)));
        tokio::select! {
            never = run_voter(voter) => match never {},
            () = late => unreachable!(),
            elected = wait.log_index_at_least(Some(1), "the replica is elected") => elected.unwrap(),
        };
        let committed = raft.with_raft_state(|state| state.local_committed().cloned());
        assert_eq!(committed.await.unwrap(), None);
    }
}
