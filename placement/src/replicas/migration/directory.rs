//! Where the peers are, and which of them are Dapr's.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::Instant;
use trilby_placement_core::Peers;

/// The list of peers, and what connections have shown about them.
#[derive(Debug)]
pub(in crate::replicas) struct Directory {
    peers: Arc<Peers>,
    dapr: Mutex<BTreeSet<String>>,
    /// What a replica of Dapr's has given as its address, and when.
    advertised: Mutex<BTreeMap<String, (SocketAddr, Instant)>>,
}

/// How long the name of a pod may lead to the address of the pod before: `cache 30` of CoreDNS.
/// Dapr's replicas are ready before a leader has reached them, so a rolling update does not wait for that.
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

    /// The `host:port` at which to connect to a peer.
    pub(in crate::replicas) fn address(&self, id: &str) -> String {
        match self.advertised(id) {
            Some(address) => address.to_string(),
            None => self.peers.address(id).unwrap_or_default().to_owned(),
        }
    }

    /// Whether a name may lead to an old address: a replica that the leader reaches advertises none.
    pub(super) fn is_dns_behind(&self) -> bool {
        self.peers.ids().any(|id| self.advertised(id).is_some())
    }

    fn advertised(&self, id: &str) -> Option<SocketAddr> {
        let (address, time) = *self.advertised.lock().get(id)?;
        (time.elapsed() < DNS_CACHE_TIME).then_some(address)
    }

    /// Takes note of the sender of a request of Dapr's, if that is a peer.
    pub(super) fn advertise(&self, id: &str, address: &str) {
        if let (Some(_), Ok(address)) = (self.peers.address(id), address.parse()) {
            let entry = (address, Instant::now());
            self.advertised.lock().insert(id.to_owned(), entry);
            self.set_dapr(id, true);
        }
    }

    /// Whether a leader connects to this peer in Dapr's protocol.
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
    async fn an_advertised_address_counts_until_the_name_leads_there() {
        let peers = Peers::parse("a", ["a=a:8201", "b=b:8201"]).unwrap();
        let directory = Directory::new(Arc::new(peers));
        directory.advertise("stranger", "10.0.0.3:8201");
        directory.advertise("b", "10.0.0.2:8201");
        assert!(directory.is_dapr("b") && !directory.is_dapr("stranger"));
        assert_eq!(directory.address("b"), "10.0.0.2:8201");
        assert!(directory.is_dns_behind());
        tokio::time::advance(DNS_CACHE_TIME).await;
        assert!(!directory.is_dns_behind());
        assert_eq!(directory.address("b"), "b:8201");
    }
}
