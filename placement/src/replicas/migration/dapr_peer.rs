//! Sends requests to a replica that runs Dapr's placement.

use std::{io, sync::Arc, time::Duration};

use futures::{SinkExt, StreamExt, stream};
use rustls::ClientConfig;
use tokio::time::timeout;
use tokio_util::codec::Framed;
use tonic::Code;
use trilby_identity::Socket;
use trilby_proto::placement::v1::{Host, placement_client::PlacementClient};

use super::hashicorp::{APPEND_ENTRIES, Body, Codec, FIRST_TERM, TIMEOUT_NOW, framed};

/// A Raft connection to a Dapr replica.
pub(in crate::replicas) struct DaprConnection(Framed<Box<dyn Socket>, Codec<String>>);

/// A Dapr replica that has responded to a probe.
pub(super) struct DaprPeer {
    /// Whether this peer is the leader of the Dapr replicas, or `None` if that is unknown.
    pub(super) leads: Option<bool>,
    term: u64,
    connection: DaprConnection,
}

/// The addresses and TLS settings of a peer.
#[derive(Debug)]
pub(super) struct PeerAddress {
    /// The `host:port` on which the peer serves other replicas.
    pub(super) peer: String,
    /// The `host:port` on which the peer serves sidecars.
    pub(super) api: String,
    pub(super) tls: Option<Arc<ClientConfig>>,
}

/// The timeout of each request to a Dapr replica.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
/// A Raft term that every replica considers outdated. A request with this term has no effect.
const NO_TERM: u64 = 0;

// === impl DaprConnection ===

impl DaprConnection {
    pub(in crate::replicas) fn new(socket: Box<dyn Socket>) -> Self {
        Self(framed(socket))
    }

    /// Makes the Dapr replica follow the Trilby replica at the address `leader`. For the next two
    /// seconds, the Dapr replica votes for no other replica. Returns false if the Dapr replica has
    /// taken part in a Dapr election since it started.
    pub(in crate::replicas) async fn heartbeat(&mut self, leader: &str) -> io::Result<bool> {
        let heartbeat = Body {
            addr: Some(leader.to_owned()),
            ..Body::new(FIRST_TERM)
        };
        Ok(self.send(APPEND_ENTRIES, heartbeat).await?.success)
    }

    async fn send(&mut self, kind: u8, request: Body) -> io::Result<Body> {
        self.0.send((kind, request)).await?;
        match self.0.next().await.ok_or(io::ErrorKind::UnexpectedEof)?? {
            (failure, response) if failure.is_empty() => Ok(response),
            (failure, _) => Err(io::Error::other(failure)),
        }
    }
}

// === impl DaprPeer ===

impl DaprPeer {
    /// Connects to a peer. Returns `None` if the peer is not a Dapr replica or does not respond.
    pub(super) async fn probe(address: PeerAddress) -> Option<Self> {
        let connected = timeout(REQUEST_TIMEOUT, connect(&address)).await;
        let connected = connected.unwrap_or_else(|elapsed| Err(elapsed.into()));
        let (connection, term) = connected
            .inspect_err(|error| log_failure(&address, error))
            .ok()?;
        let leads = timeout(REQUEST_TIMEOUT, leads(&address)).await;
        let leads = leads.inspect_err(|error| log_failure(&address, error));
        Some(Self {
            leads: leads.ok().flatten(),
            term,
            connection,
        })
    }

    /// Makes the peer a follower in the next Raft term. If the peer was the leader, it exits and
    /// Kubernetes restarts it.
    pub(super) async fn step_down(&mut self) -> io::Result<()> {
        self.send(APPEND_ENTRIES).await
    }

    /// Makes the peer start an election immediately. Even replicas that already have a leader will
    /// vote in this election. The peer is first made a follower, because a candidate would ignore
    /// the request.
    pub(super) async fn trigger_election(&mut self) -> io::Result<()> {
        self.step_down().await?;
        self.send(TIMEOUT_NOW).await
    }

    async fn send(&mut self, kind: u8) -> io::Result<()> {
        let request = Body::new(self.term.saturating_add(1));
        timeout(REQUEST_TIMEOUT, self.connection.send(kind, request)).await??;
        Ok(())
    }
}

/// Returns true if the peer is the leader although it takes part in no election. It was then started
/// as the only replica.
pub(super) async fn leads_alone(address: PeerAddress) -> bool {
    timeout(REQUEST_TIMEOUT, leads(&address)).await == Ok(Some(true))
        && DaprPeer::probe(address).await.is_none()
}

async fn connect(address: &PeerAddress) -> io::Result<(DaprConnection, u64)> {
    let socket = trilby_identity::dial(&address.peer, address.tls.as_ref()).await?;
    let mut connection = DaprConnection::new(socket);
    let response = connection.send(APPEND_ENTRIES, Body::new(NO_TERM)).await?;
    Ok((connection, response.term))
}

/// Returns whether the Dapr replica is the leader. To find out, sends the replica an empty host
/// report. A leader rejects the report with `INVALID_ARGUMENT`. A follower returns
/// `FAILED_PRECONDITION` without reading the report.
async fn leads(address: &PeerAddress) -> Option<bool> {
    let channel =
        trilby_identity::channel(&address.api, address.tls.clone(), REQUEST_TIMEOUT).await;
    let channel = channel.inspect_err(|error| log_failure(address, error));
    let mut client = PlacementClient::new(channel.ok()?);
    let empty = stream::iter([Host::default()]);
    let response = match client.report_dapr_status(empty).await {
        Ok(mut responses) => responses.get_mut().message().await.err(),
        Err(status) => Some(status),
    };
    let status = response?;
    match status.code() {
        Code::FailedPrecondition => Some(false),
        Code::InvalidArgument => Some(true),
        _ => {
            log_failure(address, &status);
            None
        }
    }
}

fn log_failure(address: &PeerAddress, error: &(dyn std::error::Error + 'static)) {
    tracing::debug!(
        peer = address.api,
        error,
        "failed to probe for a Dapr replica"
    );
}
