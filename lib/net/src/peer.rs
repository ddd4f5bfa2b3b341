//! The address and identity of a connected client.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use crate::{Call, Client};
use trilby_identity_core::SpiffeId;

/// The address and verified identity of a connection's client. tonic handlers can read the `Peer`
/// from the request extensions.
#[derive(Clone, Debug)]
pub struct Peer {
    address: SocketAddr,
    spiffe_id: Option<Arc<SpiffeId>>,
    client: Option<Client>,
    labels: Arc<Labels>,
}

/// The log fields of a peer. They are formatted once per connection, because every call needs them.
#[derive(Debug)]
pub(crate) struct Labels {
    pub(crate) address: String,
    pub(crate) spiffe_id: Option<String>,
}

// === impl Peer ===

impl Peer {
    /// Creates a peer without a connection, for testing request handlers.
    pub fn new(address: SocketAddr, spiffe_id: Option<SpiffeId>) -> Self {
        let labels = Labels {
            address: address.to_string(),
            spiffe_id: spiffe_id.as_ref().map(SpiffeId::to_string),
        };
        Self {
            address,
            spiffe_id: spiffe_id.map(Arc::new),
            client: None,
            labels: Arc::new(labels),
        }
    }

    /// Creates the peer for the connection of `client`. `spiffe_id` comes from the verified client
    /// certificate.
    pub fn of(client: &Client, spiffe_id: Option<SpiffeId>) -> Self {
        Self {
            client: Some(client.clone()),
            ..Self::new(client.address(), spiffe_id)
        }
    }

    /// Returns the peer's socket address.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the SPIFFE ID in the peer's verified certificate, or `None` without mTLS.
    pub fn spiffe_id(&self) -> Option<&SpiffeId> {
        self.spiffe_id.as_deref()
    }

    pub(crate) fn labels(&self) -> &Labels {
        &self.labels
    }

    pub(crate) fn shared_id(&self) -> Option<&Arc<SpiffeId>> {
        self.spiffe_id.as_ref()
    }

    /// Marks the connection as in use until the returned [`Call`] is dropped. The listener does not
    /// limit connections that are in use, so the caller must limit the number of calls. Returns
    /// `None` if the peer has no connection.
    pub fn call(&self) -> Option<Call> {
        self.client.as_ref().map(Client::call)
    }

    /// Returns the time since anything last arrived from the peer. Returns zero if the peer has no
    /// connection.
    pub fn silence(&self) -> Duration {
        self.client.as_ref().map_or(Duration::ZERO, Client::silence)
    }

    /// Closes the peer's connection, aborting all its in-flight calls.
    pub fn disconnect(&self) {
        self.client.iter().for_each(Client::disconnect);
    }
}
