//! Tracks the address of each peer, and which peers run Dapr's placement.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::Instant;
use trilby_placement_core::Peers;

/// The configured peers, and the information learned from connections to them.
#[derive(Debug)]
pub(in crate::replicas) struct Directory {
    peers: Arc<Peers>,
    dapr: Mutex<BTreeSet<String>>,
    /// The address that each Dapr replica last advertised, and the time of that advertisement.
    advertised: Mutex<BTreeMap<String, (SocketAddr, Instant)>>,
}

/// How long a pod's DNS name can still resolve to the previous pod (`cache 30` in CoreDNS). Dapr
/// replicas become ready before a leader has reached them. A rolling update can therefore continue
/// while DNS is still outdated.
const DNS_CACHE_TIME: Duration = Duration::from_secs(30);

// === impl Directory ===

impl Directory {
    pub(super) fn new(peers: Arc<Peers>) -> Self {
        Self {
            peers,
            dapr: Mutex::default(),
            advertised: Mutex::default(),
        }
    }

    pub(in crate::replicas) fn peers(&self) -> &Peers {
        &self.peers
    }

    /// Returns the `host:port` at which to connect to a peer.
    pub(in crate::replicas) fn address(&self, id: &str) -> String {
        match self.advertised(id) {
            Some(address) => address.to_string(),
            None => self.peers.address(id).unwrap_or_default().to_owned(),
        }
    }

    /// Returns true if a peer advertised its address recently. A peer does so only while the leader
    /// cannot reach it, which suggests that the peer's DNS record is stale.
    pub(super) fn is_dns_behind(&self) -> bool {
        self.peers.ids().any(|id| self.advertised(id).is_some())
    }

    fn advertised(&self, id: &str) -> Option<SocketAddr> {
        let (address, time) = *self.advertised.lock().get(id)?;
        (time.elapsed() < DNS_CACHE_TIME).then_some(address)
    }

    /// Records the address that a Dapr replica advertises in its request. Ignores replicas that are
    /// not configured peers.
    pub(super) fn advertise(&self, id: &str, address: &str) {
        if let (Some(_), Ok(address)) = (self.peers.address(id), address.parse()) {
            let entry = (address, Instant::now());
            self.advertised.lock().insert(id.to_owned(), entry);
            self.set_dapr(id, true);
        }
    }

    /// Returns true if a leader must use Dapr's protocol to connect to this peer.
    pub(in crate::replicas) fn is_dapr(&self, id: &str) -> bool {
        self.dapr.lock().contains(id)
    }

    pub(in crate::replicas) fn set_dapr(&self, id: &str, is_dapr: bool) {
        if is_dapr {
            self.dapr.lock().insert(id.to_owned());
        } else {
            self.dapr.lock().remove(id);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn uses_advertised_address_until_dns_cache_expires() {
        let peers = Peers::parse("a", ["a=a:8201", "b=b:8201"]).unwrap();
        let directory = Directory::new(Arc::new(peers));
        directory.advertise("unknown", "10.0.0.3:8201");
        directory.advertise("b", "10.0.0.2:8201");
        assert!(directory.is_dapr("b") && !directory.is_dapr("unknown"));
        assert_eq!(directory.address("b"), "10.0.0.2:8201");
        assert!(directory.is_dns_behind());
        tokio::time::advance(DNS_CACHE_TIME).await;
        assert!(!directory.is_dns_behind());
        assert_eq!(directory.address("b"), "b:8201");
    }
}
