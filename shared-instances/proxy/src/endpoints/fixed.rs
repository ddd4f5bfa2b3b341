//! Discovers the endpoints of an app outside the cluster by periodically resolving its hostname.

use std::{collections::BTreeSet, net::SocketAddr, str::FromStr, time::Duration};

use futures::{Stream, stream};
use http::uri::Authority;
use tokio::net::lookup_host;
use trilby_proxy_core::endpoint::Endpoint;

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

/// Resolves `host` periodically, and streams all of its addresses after each change. If a lookup
/// fails, the previous addresses are kept. The stream never ends.
pub fn host_endpoints(host: Host, interval: Duration) -> impl Stream<Item = Vec<Endpoint>> {
    let state = (host, tokio::time::interval(interval), BTreeSet::new());
    stream::unfold(state, async |(host, mut ticks, known)| {
        loop {
            ticks.tick().await;
            if let Some(found) = resolve(&host).await.filter(|found| *found != known) {
                let endpoints = found.iter().copied().map(Endpoint::bare).collect();
                return Some((endpoints, (host, ticks, found)));
            }
        }
    })
}

async fn resolve(Host(host): &Host) -> Option<BTreeSet<SocketAddr>> {
    let found = lookup_host(host.as_str()).await;
    let warn = |error: &_| tracing::warn!(%error, %host, "failed to resolve the app's host");
    found.inspect_err(warn).ok().map(Iterator::collect)
}
