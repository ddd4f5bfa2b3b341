//! Limits on shared server resources. The limits prevent one caller from starving the others.

use std::hash::Hash;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{ConnectInfo, FromRequestParts};
use axum::http::{HeaderMap, request::Parts};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;
use trilby_net::{Quota, Share, SourceAddress};

use crate::error::Unavailable;

/// Maximum time that a request waits for a permit.
const MAX_WAIT: Duration = Duration::from_secs(10);
/// Maximum number of waiting requests per caller and resource.
const MAX_QUEUED: usize = 256;
/// Maximum total number of concurrent token reviews.
const REVIEWS: usize = 16;
/// Maximum number of concurrent token reviews from one peer address.
const REVIEWS_PER_PEER: usize = 4;
/// Maximum number of token reviews from one client, counting both running and waiting reviews.
const REVIEWS_PER_CLIENT: usize = 32;

/// A semaphore that limits the share of permits that each key can hold.
///
/// A request first waits for its key's quota, and only then joins the shared queue. Even many
/// requests with the same key therefore cannot fill the shared queue.
#[derive(Clone)]
pub(crate) struct FairLimiter<K: Eq + Hash> {
    queued: Quota<K>,
    per_key: Quota<K>,
    total: Arc<Semaphore>,
}

/// Units of capacity that were acquired from a [`FairLimiter`]. Dropping the permit releases them.
pub(crate) struct Permit<K: Eq + Hash> {
    _per_key: Share<K>,
    _total: OwnedSemaphorePermit,
}

/// The network origin of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ClientAddress {
    peer: SourceAddress,
    /// The last entry of `X-Forwarded-For`, which distinguishes the clients behind an ingress. The
    /// header is untrusted, so all these clients still share the limit of the `peer` address.
    forwarded_for: Option<SourceAddress>,
}

/// Limits the token reviews of logins. Any unauthenticated client can trigger these calls to the API
/// server by trying to log in.
#[derive(Clone)]
pub(crate) struct LoginLimiter {
    clients: Quota<ClientAddress>,
    peers: FairLimiter<SourceAddress>,
}

// === impl FairLimiter ===

impl<K: Clone + Eq + Hash> FairLimiter<K> {
    /// Creates a limiter with `total` units. Each key can hold at most `per_key` units.
    pub(crate) fn new(total: usize, per_key: usize) -> Self {
        Self {
            queued: Quota::new(MAX_QUEUED),
            per_key: Quota::new(per_key),
            total: Arc::new(Semaphore::new(total)),
        }
    }

    /// Acquires `units` for `key`, waiting up to [`MAX_WAIT`]. `units` must not exceed the limit
    /// per key.
    pub(crate) async fn acquire(&self, key: K, units: usize) -> Result<Permit<K>, Unavailable> {
        let queued = self.queued.try_take_many(key.clone(), 1);
        let _queued = queued.ok_or(Unavailable::Overloaded)?;
        let acquire = async {
            let per_key = self.per_key.take_many(key, units).await;
            let total = self.total.clone();
            let total = total.acquire_many_owned(units.try_into().ok()?).await;
            Some(Permit {
                _per_key: per_key,
                _total: total.ok()?,
            })
        };
        let permit = timeout(MAX_WAIT, acquire).await;
        permit.ok().flatten().ok_or(Unavailable::Overloaded)
    }
}

// === impl ClientAddress ===

impl<S: Sync> FromRequestParts<S> for ClientAddress {
    type Rejection = !;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, !> {
        let peer = parts.extensions.get::<ConnectInfo<SocketAddr>>();
        let peer = peer.map_or(Ipv4Addr::UNSPECIFIED.into(), |peer| peer.ip());
        Ok(Self {
            peer: peer.into(),
            forwarded_for: forwarded_for(&parts.headers).map(SourceAddress::from),
        })
    }
}

fn forwarded_for(headers: &HeaderMap) -> Option<IpAddr> {
    let header = headers.get_all("x-forwarded-for").iter().next_back()?;
    header
        .to_str()
        .ok()?
        .rsplit(',')
        .next()?
        .trim()
        .parse()
        .ok()
}

// === impl LoginLimiter ===

impl Default for LoginLimiter {
    fn default() -> Self {
        Self {
            clients: Quota::new(REVIEWS_PER_CLIENT),
            peers: FairLimiter::new(REVIEWS, REVIEWS_PER_PEER),
        }
    }
}

impl LoginLimiter {
    /// Runs `call` once the client's limits allow it. Fails if the client has too many calls
    /// pending or the wait times out.
    pub(crate) async fn run<T>(
        &self,
        client: ClientAddress,
        call: impl Future<Output = T>,
    ) -> Result<T, Unavailable> {
        let _share = self
            .clients
            .try_take_many(client, 1)
            .ok_or(Unavailable::Overloaded)?;
        let _permit = self.peers.acquire(client.peer, 1).await?;
        Ok(call.await)
    }
}
