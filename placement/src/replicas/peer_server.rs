//! Serves the requests of the other replicas.

use std::{convert::Infallible, io, sync::Arc, time::Duration};

use futures::{SinkExt, StreamExt};
use openraft::{
    Snapshot,
    raft::{AppendEntriesRequest, AppendError, VoteRequest},
};
use parking_lot::Mutex;
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    sync::Semaphore,
    task::JoinSet,
    time::{Instant, timeout},
};
use tonic::transport::server::Connected;
use trilby_identity::{Connection, Listener};
use trilby_identity_core::SpiffeId;

use super::{
    IDLE_TIMEOUT, RaftNode, Types,
    message::{self, Reply, Request},
    migration::{Migration, begins_request},
};

/// Answers the other replicas.
#[derive(Clone)]
pub(super) struct PeerServer {
    pub(super) raft: RaftNode,
    /// The SPIFFE ID that clients must have; without TLS none.
    pub(super) own: Option<SpiffeId>,
    pub(super) contact: LeaderContact,
    pub(super) migration: Migration,
    /// Until when this replica does not vote, since it has just started.
    pub(super) holdoff_end: Instant,
}

/// When this replica last heard from a leader. Clones share it.
#[derive(Clone, Debug, Default)]
pub(super) struct LeaderContact(Arc<Mutex<Option<Instant>>>);

/// Replicas hold a handful of connections each.
const MAX_CONNECTIONS: usize = 64;

// === impl PeerServer ===

impl PeerServer {
    pub(super) async fn serve(self, mut listener: Listener) -> Infallible {
        let permits = Arc::new(Semaphore::new(MAX_CONNECTIONS));
        let (mut connections, mut was_full) = (JoinSet::new(), false);
        loop {
            tokio::select! {
                connection = listener.next() => {
                    let Ok(permit) = Arc::clone(&permits).try_acquire_owned() else {
                        // Once, since whoever is turned away comes again.
                        if !std::mem::replace(&mut was_full, true) {
                            let address = connection.connect_info().address();
                            tracing::warn!(%address, "closing connections of replicas: {MAX_CONNECTIONS} are open");
                        }
                        continue;
                    };
                    was_full = false;
                    let server = self.clone();
                    connections.spawn(async move {
                        let _permit = permit;
                        if let Err(error) = server.serve_connection(connection).await {
                            tracing::debug!(%error, "a connection to the peer port ended");
                        }
                    });
                }
                Some(_) = connections.join_next() => {}
            }
        }
    }

    async fn serve_connection(&self, connection: Connection) -> io::Result<()> {
        let peer = connection.connect_info();
        if self.own.is_some() && peer.spiffe_id() != self.own.as_ref() {
            return Err(io::Error::other("the certificate is not that of a replica"));
        }
        // Counts as in use until the idle timeout.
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
            let reply = self.answer(message::read(&bytes?)?).await;
            messages.send(message::write(&reply)?).await?;
        }
        Ok(())
    }

    async fn answer(&self, request: Request) -> Reply {
        let raft = &self.raft;
        match request {
            Request::Append(request) => self.append(request).await,
            Request::Vote(_) | Request::PreVote(_) | Request::Transfer(_)
                if Instant::now() < self.holdoff_end =>
            {
                Reply::Failed("this replica has just started, and does not vote yet".into())
            }
            Request::PreVote(request) if self.is_better_candidate(&request) => {
                Reply::Failed("this replica is to take over from Dapr's leader".into())
            }
            Request::Vote(request) => reply(raft.vote(request).await, Reply::Vote),
            Request::PreVote(request) => reply(raft.pre_vote(request).await, Reply::Vote),
            Request::Snapshot { vote, meta, roster } => {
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

    /// A rolling update replaces the last replica first, so that is ready, and sidecars reach it at once.
    fn is_better_candidate(&self, other: &VoteRequest<Types>) -> bool {
        self.migration.follows_dapr() && *self.raft.node_id() > other.vote.leader_id.node_id
    }

    async fn append(&self, request: AppendEntriesRequest<Types>) -> Reply {
        let answer = self.raft.append_entries(request).await;
        // A higher vote means that the sender no longer leads.
        if !matches!(answer, Err(_) | Ok(Err(AppendError::HigherVote(_)))) {
            self.contact.record();
            if !self.migration.leave_dapr() {
                return Reply::Failed("Dapr's leader has not stepped down yet".into());
            }
        }
        reply(answer, |result| Reply::Append(result.map_err(Into::into)))
    }
}

fn reply<A, E: std::fmt::Display>(answer: Result<A, E>, make: impl Fn(A) -> Reply) -> Reply {
    answer.map_or_else(|error| Reply::Failed(error.to_string()), make)
}

// === impl LeaderContact ===

impl LeaderContact {
    fn record(&self) {
        *self.0.lock() = Some(Instant::now());
    }

    /// Whether the last contact is no longer ago than this.
    pub(super) fn within(&self, time: Duration) -> bool {
        self.0.lock().is_some_and(|last| last.elapsed() < time)
    }
}
