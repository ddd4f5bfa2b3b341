//! Sends requests to the other replicas.

use std::{io, sync::Arc};

use futures::{SinkExt, StreamExt};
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
use rustls::ClientConfig;
use tokio::time::timeout;
use trilby_identity::Socket;
use trilby_placement_core::{Peers, Roster};
use trilby_runtime::Health;

use super::{
    log::Log,
    message::{self, MessageStream, Reply, Request},
    migration::{DaprConnection, Migration},
    timing::HEARTBEAT_INTERVAL,
    types::Types,
};

/// Creates the Raft clients for the other replicas.
#[derive(Clone, Debug)]
pub(super) struct PeerClients {
    pub(super) tls: Option<Arc<ClientConfig>>,
    pub(super) migration: Migration,
    pub(super) health: Health,
    pub(super) log: Log,
}

/// The Raft client for one replica. It connects on the first request, and reconnects after a
/// failure.
pub(super) struct PeerClient {
    target: String,
    clients: PeerClients,
    /// True if this client logs changes in the replica's reachability. This is true only for the
    /// client that sends heartbeats.
    logs: bool,
    failed: bool,
    connection: Option<Connection>,
}

enum Connection {
    Trilby(MessageStream<Box<dyn Socket>>),
    Dapr(DaprConnection),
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
            connection: None,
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
        let reply = timeout(option.hard_ttl(), self.round_trip(&request)).await;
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

    /// Sends a request and reads the response. The connection is dropped after an error or a
    /// timeout, because a late response would be mistaken for the response to the next request.
    async fn round_trip(&mut self, request: &Request) -> io::Result<Reply> {
        let (mut connection, is_new) = match self.connection.take() {
            Some(connection) => (connection, false),
            None => (self.connect(request).await?, true),
        };
        let directory = &self.clients.migration.directory;
        let reply = connection.send(request, directory.peers()).await;
        if is_new {
            // Dapr and Trilby replicas both close a connection that uses the other's protocol, so a
            // failure means that the next attempt should use the other protocol.
            let is_dapr = matches!(connection, Connection::Dapr(_)) == reply.is_ok();
            directory.set_dapr(&self.target, is_dapr);
        }
        self.connection = reply.is_ok().then_some(connection);
        reply
    }

    async fn connect(&self, request: &Request) -> io::Result<Connection> {
        let directory = &self.clients.migration.directory;
        let address = directory.address(&self.target);
        let socket = trilby_identity::dial(&address, self.clients.tls.as_ref()).await?;
        let is_dapr = directory.is_dapr(&self.target);
        Ok(match request {
            Request::Append(..) if is_dapr => Connection::Dapr(DaprConnection::new(socket)),
            _ => Connection::Trilby(message::framed(socket)),
        })
    }
}

// === impl Connection ===

impl Connection {
    async fn send(&mut self, request: &Request, peers: &Peers) -> io::Result<Reply> {
        match self {
            Self::Trilby(messages) => {
                messages.send(message::write(request)?).await?;
                message::read(
                    &messages
                        .next()
                        .await
                        .ok_or(io::ErrorKind::UnexpectedEof)??,
                )
            }
            // A Dapr replica stores no entries, which to Raft looks like a Trilby replica that
            // restarts.
            Self::Dapr(dapr) => Ok(if dapr.heartbeat(peers.own_address()).await? {
                Reply::Append(Ok(request.last_log_id()))
            } else {
                Reply::Failed("the Dapr replica has already voted for another Dapr replica".into())
            }),
        }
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
