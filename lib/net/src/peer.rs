//! The client of an accepted connection.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use crate::{Call, Client};
use trilby_identity_core::SpiffeId;

/// The other end. In tonic handlers it is among the request's extensions.
#[derive(Clone, Debug)]
pub struct Peer {
    address: SocketAddr,
    spiffe_id: Option<Arc<SpiffeId>>,
    client: Option<Client>,
}

// === impl Peer ===

impl Peer {
    /// A peer made up, for tests of what handlers do with it.
    pub fn new(address: SocketAddr, spiffe_id: Option<SpiffeId>) -> Self {
        Self {
            address,
            spiffe_id: spiffe_id.map(Arc::new),
            client: None,
        }
    }

    /// Returns the peer of a connection. `spiffe_id` comes from its verified client certificate.
    pub fn of(client: &Client, spiffe_id: Option<SpiffeId>) -> Self {
        Self {
            client: Some(client.clone()),
            ..Self::new(client.address(), spiffe_id)
        }
    }

    /// Its address.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// What its verified certificate says; nothing without mTLS.
    pub fn spiffe_id(&self) -> Option<&SpiffeId> {
        self.spiffe_id.as_deref()
    }

    pub(crate) fn shared_id(&self) -> Option<&Arc<SpiffeId>> {
        self.spiffe_id.as_ref()
    }

    /// Begins a call, which keeps the connection in use. Only for calls that are bounded.
    pub fn call(&self) -> Option<Call> {
        self.client.as_ref().map(Client::call)
    }

    /// Returns the time since anything arrived from the peer, or zero if it has no connection.
    pub fn silence(&self) -> Duration {
        self.client.as_ref().map_or(Duration::ZERO, Client::silence)
    }

    /// Ends its connection, with all calls that are under way.
    pub fn disconnect(&self) {
        self.client.iter().for_each(Client::disconnect);
    }
}
