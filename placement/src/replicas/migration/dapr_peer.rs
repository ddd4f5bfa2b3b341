//! Requests to a replica of Dapr's placement.

use std::{io, sync::Arc, time::Duration};

use futures::{SinkExt, StreamExt, stream};
use rustls::ClientConfig;
use tokio::time::timeout;
use tokio_util::codec::Framed;
use tonic::Code;
use trilby_identity::Socket;
use trilby_proto::placement::v1::{Host, placement_client::PlacementClient};

use super::hashicorp::{APPEND_ENTRIES, Body, Codec, FIRST_TERM, TIMEOUT_NOW, framed};

/// A connection to a replica of Dapr's.
pub(in crate::replicas) struct DaprConnection(Framed<Box<dyn Socket>, Codec<String>>);

/// A replica that has responded.
pub(super) struct DaprPeer {
    /// Whether it leads Dapr's replicas, if known.
    pub(super) leads: Option<bool>,
    term: u64,
    connection: DaprConnection,
}

/// The addresses and TLS settings of a peer.
#[derive(Debug)]
pub(super) struct PeerAddress {
    /// `host:port` of the port for replicas.
    pub(super) peer: String,
    /// `host:port` of the port for sidecars.
    pub(super) api: String,
    pub(super) tls: Option<Arc<ClientConfig>>,
}

/// For each request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
/// Outdated for every replica, so a request of this term changes nothing.
const NO_TERM: u64 = 0;

// === impl DaprConnection ===

impl DaprConnection {
    pub(in crate::replicas) fn new(socket: Box<dyn Socket>) -> Self {
        Self(framed(socket))
    }

    /// Makes it follow the replica of ours at this address: it votes for no other for two seconds.
    /// Returns false if it has taken part in an election of Dapr's since its start.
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
    /// Connects to a peer; `None` if it is not a replica of Dapr's, or does not respond.
    pub(super) async fn probe(address: PeerAddress) -> Option<Self> {
        let connected = timeout(REQUEST_TIMEOUT, connect(&address)).await;
        let (connection, term) = connected.ok()?.ok()?;
        let leads = timeout(REQUEST_TIMEOUT, leads(&address)).await;
        Some(Self {
            leads: leads.ok().flatten(),
            term,
            connection,
        })
    }

    /// Makes it a follower in the next term. One that led exits, and Kubernetes restarts it.
    pub(super) async fn step_down(&mut self) -> io::Result<()> {
        self.send(APPEND_ENTRIES).await
    }

    /// Makes it begin an election at once, in which also replicas that know a leader vote. A
    /// candidate ignores that request, so it is made a follower first.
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

async fn connect(address: &PeerAddress) -> io::Result<(DaprConnection, u64)> {
    let socket = trilby_identity::dial(&address.peer, address.tls.as_ref()).await?;
    let mut connection = DaprConnection::new(socket);
    let response = connection.send(APPEND_ENTRIES, Body::new(NO_TERM)).await?;
    Ok((connection, response.term))
}

/// A leader reads the first message, and refuses it since it is empty; followers refuse unread.
async fn leads(address: &PeerAddress) -> Option<bool> {
    let channel =
        trilby_identity::channel(&address.api, address.tls.clone(), REQUEST_TIMEOUT).await;
    let mut client = PlacementClient::new(channel.ok()?);
    let empty = stream::iter([Host::default()]);
    let response = match client.report_dapr_status(empty).await {
        Ok(mut responses) => responses.get_mut().message().await.err(),
        Err(status) => Some(status),
    };
    match response?.code() {
        Code::FailedPrecondition => Some(false),
        Code::InvalidArgument => Some(true),
        _ => None,
    }
}
