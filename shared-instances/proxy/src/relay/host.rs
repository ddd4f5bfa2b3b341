//! Sends requests to a host that is known by its name.

use std::net::{IpAddr, SocketAddr};

use http::{Response, request::Parts};
use hyper::body::Incoming;
use parking_lot::Mutex;
use tokio::net::lookup_host;

use crate::{
    body::ReplayBody,
    upstream::{Pool, SendError},
};

/// A host name or an IP address.
#[derive(Debug)]
pub(super) struct Host {
    name: String,
    /// The address that has last accepted a connection. It saves the lookup until it refuses one.
    working: Mutex<Option<IpAddr>>,
}

impl Host {
    pub(super) fn new(name: &str) -> Self {
        Self {
            name: name.trim_matches(['[', ']']).to_owned(),
            working: Mutex::default(),
        }
    }

    /// Returns `host:port`, as the `Host` header has it.
    pub(super) fn authority(&self, port: u16) -> String {
        match self.name.parse() {
            Ok(ip) => SocketAddr::new(ip, port).to_string(),
            Err(_) => format!("{}:{port}", self.name),
        }
    }

    /// Sends a request to the first address of the host that accepts a connection.
    pub(super) async fn send(
        &self,
        pool: &Pool,
        port: u16,
        parts: &Parts,
        body: &ReplayBody,
    ) -> Result<Response<Incoming>, SendError> {
        let working = *self.working.lock();
        let addresses = match working {
            Some(ip) => vec![SocketAddr::new(ip, port)],
            None => self.resolve(port).await,
        };
        for address in addresses {
            match pool.send(address, parts.clone(), body.clone()).await {
                Err(SendError::NotSent) => *self.working.lock() = None,
                sent => {
                    *self.working.lock() = Some(address.ip());
                    return sent;
                }
            }
        }
        Err(SendError::NotSent)
    }

    /// Returns true if any address of the host accepts connections.
    pub(super) async fn listens(&self, pool: &Pool, port: u16) -> bool {
        for address in self.resolve(port).await {
            if pool.listens(address).await {
                return true;
            }
        }
        false
    }

    /// The resolver limits the time of a lookup.
    async fn resolve(&self, port: u16) -> Vec<SocketAddr> {
        let found = lookup_host((&*self.name, port)).await;
        let host = &self.name;
        let found =
            found.inspect_err(|error| tracing::debug!(host, %error, "failed to resolve host"));
        found.into_iter().flatten().collect()
    }
}
