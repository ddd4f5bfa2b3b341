//! Sends requests to the other replicas.

use std::io;

use openraft::{
    EmptyNode, RaftNetworkFactory, RaftNetworkV2,
    alias::{SnapshotOf, VoteOf},
    error::{RPCError, ReplicationClosed, StreamingError, Unreachable},
    network::{Backoff, RPCOption},
    raft::{
        AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest,
        TransferLeaderResponse, VoteRequest, VoteResponse,
    },
};
use tokio::time::timeout;
use trilby_placement_core::Roster;
use trilby_runtime::Health;

use super::{
    connections::Connections,
    log::Log,
    message::{Reply, Request},
    timing::HEARTBEAT_INTERVAL,
    types::Types,
};

/// Creates the Raft clients for the other replicas.
#[derive(Clone)]
pub(super) struct PeerClients {
    pub(super) connections: Connections,
    pub(super) health: Health,
    pub(super) log: Log,
}

/// The Raft client for one replica.
pub(super) struct PeerClient {
    target: String,
    clients: PeerClients,
    /// True if this client logs changes in the replica's reachability. This is true only for the
    /// client that sends heartbeats.
    logs: bool,
    failed: bool,
}

// === impl PeerClients ===

impl RaftNetworkFactory<Types> for PeerClients {
    type Network = PeerClient;

    async fn new_client(&mut self, target: String, _: &EmptyNode) -> PeerClient {
        PeerClient {
            target,
            clients: self.clone(),
            logs: false,
            failed: false,
        }
    }

    async fn new_heartbeat_client(&mut self, target: String, node: &EmptyNode) -> PeerClient {
        let client = self.new_client(target, node).await;
        PeerClient {
            logs: true,
            ..client
        }
    }
}

// === impl PeerClient ===

impl PeerClient {
    async fn request(
        &mut self,
        request: Request,
        option: &RPCOption,
    ) -> Result<Reply, Unreachable<Types>> {
        // Stop sending heartbeats, so that this leader's lease expires and the followers elect
        // another replica. This works even if the stalled loop is the one that would transfer
        // leadership.
        if !self.clients.health.is_live() {
            return Err(unreachable(&io::Error::other("a main loop is stalled")));
        }
        let reply = self.clients.connections.send(self.target.clone(), request);
        let reply = timeout(option.hard_ttl(), reply).await;
        let reply = reply.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
        self.log_reachability(reply.as_ref().err());
        match reply {
            Ok(Reply::Failed(reason)) => {
                tracing::debug!(
                    replica = self.target,
                    reason,
                    "replica refused a Raft request"
                );
                Err(unreachable(&io::Error::other(reason)))
            }
            Ok(reply) => Ok(reply),
            Err(error) => Err(unreachable(&error)),
        }
    }

    fn log_reachability(&mut self, failure: Option<&io::Error>) {
        if self.logs && self.failed != failure.is_some() {
            if let Some(error) = failure {
                tracing::warn!(%error, "replica {} is unreachable", self.target);
            } else {
                tracing::info!("replica {} is reachable again", self.target);
            }
        }
        self.failed = failure.is_some();
    }
}

impl RaftNetworkV2<Types> for PeerClient {
    type SnapshotData = Roster;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        let request = Request::Append(self.clients.log.history(), request);
        match self.request(request, &option).await? {
            Reply::Append(reply) => Ok(reply.map_err(Into::into)),
            other => Err(unexpected(&other).into()),
        }
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        match self.request(Request::Vote(request), &option).await? {
            Reply::Vote(reply) => Ok(reply),
            other => Err(unexpected(&other).into()),
        }
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        match self.request(Request::PreVote(request), &option).await? {
            Reply::Vote(reply) => Ok(reply),
            other => Err(unexpected(&other).into()),
        }
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<Types>,
        snapshot: SnapshotOf<Types, Roster>,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let request = Request::Snapshot {
            history: self.clients.log.history(),
            vote,
            meta: snapshot.meta,
            roster: snapshot.snapshot,
        };
        let reply = tokio::select! {
            closed = cancel => return Err(closed.into()),
            reply = self.request(request, &option) => reply?,
        };
        match reply {
            Reply::Snapshot(reply) => Ok(reply),
            other => Err(unexpected(&other).into()),
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<Types>, RPCError<Types>> {
        match self.request(Request::Transfer(request), &option).await? {
            Reply::Transfer(reply) => Ok(reply),
            other => Err(unexpected(&other).into()),
        }
    }

    /// Returns a short retry delay. With a short delay, the leader contacts a recovered replica
    /// before that replica's election timeout expires.
    fn backoff(&self) -> Option<Backoff> {
        Some(Backoff::new(std::iter::repeat(HEARTBEAT_INTERVAL / 2)))
    }
}

fn unexpected(reply: &Reply) -> Unreachable<Types> {
    let text = format!("replica sent a response of the wrong type: {reply:?}");
    unreachable(&io::Error::new(io::ErrorKind::InvalidData, text))
}

fn unreachable(error: &io::Error) -> Unreachable<Types> {
    Unreachable::from_string(error)
}
