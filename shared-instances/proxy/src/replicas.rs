//! Sends each call to the daprd that must handle it, which can belong to another replica.
//!
//! [`Affinity`] names that replica for each call. `actors` finds the replica of an actor,
//! `broadcast` calls all replicas, `subscriptions` keeps the subscriptions to configuration stores,
//! and `peer_client` and `peer_port` connect the replicas.

mod actors;
mod broadcast;
mod peer_client;
mod peer_port;
mod subscriptions;

use std::{
    collections::HashMap,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use http::{Response, Version, request::Parts};
use parking_lot::Mutex;
use tokio_rustls::TlsAcceptor;
use trilby_model::shared::Problem;
use trilby_proxy_core::{
    affinity,
    api::table::Affinity,
    endpoint::{Endpoint, State},
    resume::RESUMED,
};

use crate::{
    body::{Body, ReplayBody},
    daprd::{self, DaprdToken},
    forwarder::Forwarder,
    headers,
    request_protocol::RequestProtocol,
    server::KeepConnection,
    tls::{Derivation, TlsError},
    upstream::{SendError, Upstream},
};
use broadcast::has_succeeded;
use peer_client::PeerClient;

/// Timeout for a request that asks another replica, or that is also sent to this replica's daprd.
const PEER_TIMEOUT: Duration = Duration::from_secs(5);

/// The name in the certificate of each replica.
const TLS_NAME: &str = "replica.trilby.dev";

/// The addresses and the token of this replica.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Address of daprd's HTTP API.
    pub daprd_http: SocketAddr,
    /// Address of daprd's gRPC API.
    pub daprd_grpc: SocketAddr,
    /// Address of daprd's health checks, to which no middleware applies.
    pub daprd_public: SocketAddr,
    /// The token that daprd requires. All replicas have the same one, and derive their TLS key from it.
    pub daprd_token: DaprdToken,
    /// IP address of this pod, if it is known.
    pub own: Option<IpAddr>,
    /// True if the replicas' forwarders see the calls to actors, which they do for HTTP apps.
    pub forwards_actors: bool,
    /// Timeout for connecting to daprd or to another replica.
    pub connect: Duration,
}

/// This replica's daprd, and the other replicas of the instance.
pub struct Replicas {
    settings: Settings,
    forwarder: Arc<Forwarder>,
    /// The pods of the instance, including this one.
    pods: Mutex<Vec<Peer>>,
    /// The replica that last had each actor, by the actor's key.
    last_hosts: Mutex<HashMap<u64, SocketAddr>>,
    /// Clients for the requests to daprd that do not come directly from the app.
    upstream: Upstream,
    peer_client: PeerClient,
    acceptor: TlsAcceptor,
}

/// A replica of the instance.
#[derive(Clone, Copy, Debug)]
struct Peer {
    /// Address of the replica's port for other replicas.
    address: SocketAddr,
    state: State,
}

/// The sender of a call.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Caller<'a> {
    /// The source address, if the caller can be a pod of the app.
    pub(crate) ip: Option<IpAddr>,
    /// The clients that carry this caller's requests to daprd.
    pub(crate) upstream: &'a Upstream,
    /// The port of daprd that the caller has addressed.
    pub(crate) daprd: SocketAddr,
}

pub(crate) type Sent = Result<Response<Body>, SendError>;

impl Replicas {
    /// Creates the router of a replica that knows no other replicas yet.
    ///
    /// # Errors
    /// Fails if the TLS configuration cannot be built.
    pub fn new(settings: Settings, forwarder: Arc<Forwarder>) -> Result<Arc<Self>, TlsError> {
        // Only the replicas have this token. The pods' annotations publish its plain digest.
        let token = settings.daprd_token.as_bytes();
        let derivation = Derivation {
            purpose: TLS_NAME,
            own: token,
            trusted: &[token],
            own_name: TLS_NAME,
            peer_name: TLS_NAME,
        };
        let tls = derivation.derive()?;
        Ok(Arc::new(Self {
            upstream: Upstream::for_daprd(settings.connect),
            acceptor: tls.acceptor(),
            peer_client: PeerClient::new(tls.client, settings.connect),
            pods: Mutex::default(),
            last_hosts: Mutex::default(),
            settings,
            forwarder,
        }))
    }

    /// Replaces the pods of the instance. Each address must have the port for replicas.
    pub fn set_pods(&self, pods: Vec<Endpoint>) {
        let peer = |pod: Endpoint| {
            Some(Peer {
                address: pod.destination.address()?,
                state: pod.state,
            })
        };
        *self.pods.lock() = pods.into_iter().filter_map(peer).collect();
        self.forwarder.report().remove(Problem::ReplicaUnreachable);
    }

    /// Returns the shared clients for requests to this replica's daprd.
    pub(crate) const fn upstream(&self) -> &Upstream {
        &self.upstream
    }

    pub(crate) const fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Returns the address of the API of this replica's daprd that speaks `protocol`.
    pub(crate) fn daprd_port(&self, protocol: RequestProtocol) -> SocketAddr {
        if protocol == RequestProtocol::Grpc {
            self.settings.daprd_grpc
        } else {
            self.settings.daprd_http
        }
    }

    pub(crate) const fn forwarder(&self) -> &Arc<Forwarder> {
        &self.forwarder
    }

    /// Sends an authenticated call to the replicas that must handle it.
    ///
    /// # Errors
    /// Fails if no response was received.
    pub(crate) async fn send(&self, caller: Caller<'_>, parts: Parts, body: ReplayBody) -> Sent {
        let (affinity, problem) = match (headers::is_grpc(&parts.headers), parts.version) {
            (false, _) => affinity::of(parts.method.as_str(), parts.uri.path(), false),
            (true, Version::HTTP_2) => affinity::of(parts.method.as_str(), parts.uri.path(), true),
            // Another replica would get this request over HTTP/2, and take it for a gRPC call.
            (true, _) => (Affinity::Any, None),
        };
        let is_resumed = parts.headers.contains_key(RESUMED);
        if let Some(problem) =
            problem.filter(|problem| !is_resumed || *problem != Problem::ConfigurationStream)
        {
            self.forwarder.report().add(problem);
        }
        match (affinity, caller.ip) {
            (Affinity::Any, _) | (Affinity::Subscriber, None) => {}
            (Affinity::Connection, _) => KeepConnection::request(&parts),
            // The rare paths are boxed, so that they do not enlarge the future of every call.
            (Affinity::ActiveActor | Affinity::ActorHost, _) => {
                if let Some(peer) = Box::pin(self.actor_host(affinity, &parts, &body)).await? {
                    return self.peer_client.send(peer, &parts, body).await;
                }
            }
            (Affinity::Subscriber, Some(ip)) => {
                return Box::pin(self.subscribe_in_any_replica(parts, ip)).await;
            }
            // A relay that moves a subscription cancels it only on the old replica.
            (Affinity::AllReplicas, _) if is_resumed => {
                return self.handle_locally(parts, body).await;
            }
            (Affinity::AllReplicas, _) => return Box::pin(self.broadcast(parts, body)).await,
        }
        self.send_to_daprd(caller.upstream, caller.daprd, parts, body)
            .await
    }

    /// Sends a call to this replica's daprd, on the port and with the HTTP version of its API.
    async fn handle_locally(&self, mut parts: Parts, body: ReplayBody) -> Sent {
        let mut to = self.settings.daprd_grpc;
        if !headers::is_grpc(&parts.headers) {
            to = self.settings.daprd_http;
            parts.version = Version::HTTP_11;
            self.forget_subscription(&mut parts);
        }
        self.send_to_daprd(&self.upstream, to, parts, body).await
    }

    async fn send_to_daprd(
        &self,
        upstream: &Upstream,
        to: SocketAddr,
        mut parts: Parts,
        body: ReplayBody,
    ) -> Sent {
        daprd::prepare(&mut parts, &self.settings.daprd_token);
        let response = upstream.send(to.into(), parts, body).await?;
        daprd::log_error(&response);
        Ok(response.map(Body::new))
    }

    /// Returns the addresses of the other replicas that are ready.
    pub(crate) fn ready_peers(&self) -> Vec<IpAddr> {
        let peers = self.peers().into_iter();
        let ready = peers.filter(|peer| peer.state == State::Ready);
        ready.map(|peer| peer.address.ip()).collect()
    }

    /// Returns the other replicas. A replica that is starting or terminating can host actors too.
    fn peers(&self) -> Vec<Peer> {
        let mut pods = self.pods.lock().clone();
        pods.retain(|pod| Some(pod.address.ip()) != self.settings.own);
        pods
    }
}

impl std::fmt::Debug for Replicas {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Replicas").finish_non_exhaustive()
    }
}
