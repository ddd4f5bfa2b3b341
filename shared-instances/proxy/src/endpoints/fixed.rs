//! Discovers the endpoints of an app outside the cluster by periodically resolving its hostname.

use std::{collections::BTreeSet, net::SocketAddr, str::FromStr, sync::Arc, time::Duration};

use http::uri::Authority;
use tokio::net::lookup_host;
use tokio_util::sync::CancellationToken;
use trilby_proxy_core::endpoint::Endpoint;

use crate::forwarder::Forwarder;

/// A host and a port, such as `orders.example.org:8080`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Host(Authority);

/// Error for a string that is not in `host:port` format.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("\"{0}\" is not in host:port format without a scheme, such as orders.example.org:8080")]
pub struct HostError(String);

impl FromStr for Host {
    type Err = HostError;

    fn from_str(text: &str) -> Result<Self, HostError> {
        let is_complete = |authority: &Authority| {
            !authority.host().is_empty() && authority.port_u16().is_some_and(|port| port > 0)
        };
        let authority = text.parse().ok().filter(is_complete);
        authority.map(Self).ok_or_else(|| HostError(text.into()))
    }
}

impl Host {
    /// Returns the authority for requests to this host. As in other HTTP clients, it omits port 80.
    pub fn authority(&self) -> Authority {
        let without_port = self.0.as_str().strip_suffix(":80");
        let without_port = without_port.and_then(|host| host.parse().ok());
        without_port.unwrap_or_else(|| self.0.clone())
    }
}

/// Resolves `host` periodically and updates the forwarder's endpoints, until `stopping` is
/// canceled. If a lookup fails, the previous addresses are kept.
pub async fn follow(
    forwarder: Arc<Forwarder>,
    host: Host,
    interval: Duration,
    stopping: CancellationToken,
) {
    let mut known = BTreeSet::new();
    let mut ticks = tokio::time::interval(interval);
    while stopping.run_until_cancelled(ticks.tick()).await.is_some() {
        match lookup_host(host.0.as_str()).await {
            Ok(addresses) => {
                let found: BTreeSet<SocketAddr> = addresses.collect();
                if found != known {
                    forwarder.set_endpoints(found.iter().copied().map(Endpoint::bare).collect());
                    known = found;
                }
            }
            Err(error) => {
                tracing::warn!(%error, host = %host.0, "failed to resolve the app's host");
            }
        }
    }
}
