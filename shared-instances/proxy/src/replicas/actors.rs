//! Finds the replica that hosts an actor.
//!
//! An actor normally calls daprd during a turn. The forwarder that has delivered that turn belongs to
//! the actor's replica, so each replica can say whether it is the host. daprd cannot be asked
//! instead, because it queues every call to the actor behind the turn.

use std::{
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use futures::{StreamExt, future::join_all, stream::FuturesUnordered};
use http::{Method, request::Parts};
use tokio::time::{sleep, timeout};
use trilby_model::shared::Problem;
use trilby_proxy_core::{
    actors::Presence, affinity::Actor, api::table::Affinity, endpoint::State, route::LOCATE,
};

use super::{PEER_TIMEOUT, Peer, Replicas};
use crate::{
    body::{ReplayBody, read_whole},
    headers,
    upstream::{SendError, own_request},
};

/// Maximum number of actors whose last replica is remembered.
const MAX_LAST_HOSTS: usize = 16_384;
/// Time after which all replicas are asked if an actor's last replica has not responded.
const LAST_HOST_TIMEOUT: Duration = Duration::from_millis(200);
/// Number of bytes of a gRPC request in which the actor's type and ID are expected.
const MAX_PREFIX_BYTES: usize = 64 << 10;
/// Time after which a new replica asks the others again whether they know it. A replica that does
/// not respond within this time does not count.
const INTRODUCTION_INTERVAL: Duration = Duration::from_secs(1);

impl Replicas {
    /// Waits until all reachable replicas know this one, so that they can find its actors. Their
    /// watches can lag behind, for example after an outage of the API server. The caller must limit
    /// the time.
    pub async fn wait_until_known(&self) {
        let Some(own) = self.settings.own.filter(|_| self.settings.forwards_actors) else {
            return;
        };
        let introduce = async |peer: Peer| {
            let knows = || {
                timeout(
                    INTRODUCTION_INTERVAL,
                    self.peer_client.knows(peer.address, own),
                )
            };
            while knows().await == Ok(Some(false)) {
                sleep(INTRODUCTION_INTERVAL).await;
            }
        };
        join_all(self.peers().into_iter().map(introduce)).await;
    }

    /// Returns the other replica that must handle a call about an actor. Returns `None` if this
    /// replica must, or if no replica has the actor. daprd then responds as a sidecar would.
    ///
    /// # Errors
    /// Fails if daprd does not find the host in time.
    pub(super) async fn actor_host(
        &self,
        affinity: Affinity,
        parts: &Parts,
        body: &ReplayBody,
    ) -> Result<Option<SocketAddr>, SendError> {
        if !self.settings.forwards_actors || self.peers().is_empty() {
            return Ok(None);
        }
        let Some(actor) = read_actor(parts, body).await else {
            return Ok(None);
        };
        let local = self.forwarder.presence(actor.key());
        if local == Presence::InTurn {
            return Ok(None);
        }
        Ok(match (self.search(actor.key()).await, affinity) {
            (Some((peer, Presence::InTurn)), _) => Some(peer),
            (_, Affinity::ActorHost) => {
                let located = timeout(PEER_TIMEOUT, self.locate(&actor)).await;
                located.map_err(|_| SendError::NotSent)?
            }
            (Some((peer, _)), _) if local == Presence::Absent => Some(peer),
            _ => None,
        })
    }

    /// Returns the replica in which the actor has a turn, or else one in which it is idle.
    async fn search(&self, key: u64) -> Option<(SocketAddr, Presence)> {
        let ask = async |peer: SocketAddr, limit: Duration| {
            let presence = timeout(limit, self.peer_client.presence(peer, key)).await;
            if presence == Ok(None) {
                self.report_unreachable(peer);
            }
            (peer, presence.ok().flatten().unwrap_or(Presence::Absent))
        };
        let last_host = self.last_hosts.lock().get(&key).copied();
        if let Some(peer) = last_host
            && let found @ (_, Presence::InTurn) = ask(peer, LAST_HOST_TIMEOUT).await
        {
            return Some(found);
        }
        let peers = self.peers().into_iter();
        let asked = peers.map(|peer| ask(peer.address, PEER_TIMEOUT));
        let mut responses: FuturesUnordered<_> = asked.collect();
        let mut idle = None;
        while let Some((peer, presence)) = responses.next().await {
            match presence {
                Presence::InTurn => {
                    self.remember(key, peer);
                    return Some((peer, presence));
                }
                Presence::Idle => idle = Some((peer, presence)),
                Presence::Absent => {}
            }
        }
        idle
    }

    /// Only a ready replica is reported, because the others may not listen.
    fn report_unreachable(&self, address: SocketAddr) {
        let is_ready = |peer: &Peer| peer.address == address && peer.state == State::Ready;
        if self.peers().iter().any(is_ready) {
            self.forwarder.report().add(Problem::ReplicaUnreachable);
        }
    }

    fn remember(&self, key: u64, peer: SocketAddr) {
        let mut last_hosts = self.last_hosts.lock();
        if last_hosts.len() >= MAX_LAST_HOSTS {
            last_hosts.clear();
        }
        last_hosts.insert(key, peer);
    }

    /// Lets daprd route a call to an actor that has no turn. The forwarder that receives the call
    /// responds with the address of its pod, and does not call the app.
    async fn locate(&self, actor: &Actor) -> Option<SocketAddr> {
        let request = own_request(Method::PUT, &actor.method_path(LOCATE));
        let response = self.handle_locally(request, ReplayBody::empty()).await;
        let text = read_whole(response.ok()?.into_body()).await.ok()?;
        let ip: IpAddr = std::str::from_utf8(&text).ok()?.parse().ok()?;
        let mut peers = self.peers().into_iter().map(|peer| peer.address);
        peers.find(|peer| peer.ip() == ip)
    }
}

async fn read_actor(parts: &Parts, body: &ReplayBody) -> Option<Actor> {
    if !headers::is_grpc(&parts.headers) {
        return Actor::in_path(parts.uri.path());
    }
    while body.buffer_next().await {
        let prefix = body.buffered();
        let actor = Actor::in_message(&prefix);
        if actor.is_some() || prefix.len() > MAX_PREFIX_BYTES {
            return actor;
        }
    }
    None
}
