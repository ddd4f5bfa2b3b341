//! Sends requests to the other replicas, over HTTP/2 with mutual TLS.

use std::{
    iter::once,
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use http::{HeaderValue, Method, StatusCode, Version, header::HOST, request::Parts};
use trilby_proxy_core::actors::Presence;

use super::Sent;
use crate::{
    body::{Body, ReplayBody},
    tls::ClientTls,
    upstream::{Pool, Security, SendError, Timeouts, own_request},
};

/// Header of a request that asks for the [`Presence`] of the actor with this key.
pub(super) const ACTOR: &str = "trilby-actor";
/// Header of a request that asks whether a replica knows the replica with this IP address.
pub(super) const REPLICA: &str = "trilby-replica";
/// Header with the address of the pod whose subscription the request passes on.
pub(super) const SUBSCRIBER: &str = "trilby-subscriber";
/// Header with the ID by which that pod knows the subscription.
pub(super) const SUBSCRIPTION: &str = "trilby-subscription";

/// Pooled connections to the other replicas.
pub(super) struct PeerClient(Pool);

/// Returns the status with which a replica reports the presence of an actor.
pub(super) const fn status_of(presence: Presence) -> StatusCode {
    match presence {
        Presence::InTurn => StatusCode::OK,
        Presence::Idle => StatusCode::ACCEPTED,
        Presence::Absent => StatusCode::NOT_FOUND,
    }
}

impl PeerClient {
    pub(super) fn new(tls: ClientTls, connect_timeout: Duration) -> Self {
        Self(Pool::new(
            Security::Replica(tls),
            connect_timeout,
            Timeouts::TRILBY,
        ))
    }

    /// Asks a replica whether it has an actor. Returns `None` if the replica cannot be reached.
    pub(super) async fn presence(&self, peer: SocketAddr, actor: u64) -> Option<Presence> {
        let mut request = own_request(Method::HEAD, "/");
        request.headers.insert(ACTOR, actor.into());
        let response = self.exchange(peer, request, ReplayBody::empty()).await;
        let status = response.ok()?.status();
        let mut present = [Presence::InTurn, Presence::Idle].into_iter();
        let found = present.find(|presence| status_of(*presence) == status);
        Some(found.unwrap_or(Presence::Absent))
    }

    /// Asks a replica whether it knows the replica at `own`. Returns `None` if it cannot be reached.
    pub(super) async fn knows(&self, peer: SocketAddr, own: IpAddr) -> Option<bool> {
        let mut request = own_request(Method::HEAD, "/");
        let own = HeaderValue::from_str(&own.to_string()).ok()?;
        request.headers.insert(REPLICA, own);
        let response = self.exchange(peer, request, ReplayBody::empty()).await;
        Some(response.ok()?.status().is_success())
    }

    /// Passes a subscription to a replica. `path` includes the query. `id` is the ID that the
    /// subscriber knows, if the subscription already exists.
    pub(super) async fn subscribe(
        &self,
        peer: SocketAddr,
        path: &str,
        subscriber: IpAddr,
        id: Option<&str>,
    ) -> Sent {
        let mut request = own_request(Method::GET, path);
        let subscriber = subscriber.to_string();
        let id = id.map(|id| (SUBSCRIPTION, id));
        for (name, value) in once((SUBSCRIBER, subscriber.as_str())).chain(id) {
            let value = HeaderValue::from_str(value).map_err(|_| SendError::NotSent)?;
            request.headers.insert(name, value);
        }
        self.exchange(peer, request, ReplayBody::empty()).await
    }

    /// Sends a client's call to the daprd of a replica.
    pub(super) async fn send(&self, peer: SocketAddr, parts: &Parts, body: ReplayBody) -> Sent {
        let mut parts = parts.clone();
        for name in [ACTOR, REPLICA, SUBSCRIBER, SUBSCRIPTION, HOST.as_str()] {
            parts.headers.remove(name);
        }
        self.exchange(peer, parts, body).await
    }

    async fn exchange(&self, peer: SocketAddr, mut parts: Parts, body: ReplayBody) -> Sent {
        parts.version = Version::HTTP_2;
        let response = self.0.send(peer, parts, body).await?;
        Ok(response.map(Body::new))
    }
}
