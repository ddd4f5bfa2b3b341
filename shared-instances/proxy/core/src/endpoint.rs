//! An endpoint of the app.

use std::{
    fmt,
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

/// An endpoint of the app: a pod, one address of an external host, or a connected client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// Where the endpoint is reached.
    pub destination: Destination,
    /// The pod's name, or the address as text if there is no pod. Actors are assigned to endpoints
    /// by this name. A `StatefulSet` pod keeps its name when its address changes, so it gets the
    /// same actors back.
    pub name: Arc<str>,
    /// Node on which the pod runs.
    pub node: Option<Arc<str>>,
    /// Zone of the pod's node.
    pub zone: Option<Arc<str>>,
    /// Readiness of the endpoint.
    pub state: State,
}

/// Where an endpoint is reached. It also identifies the endpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Destination {
    /// The server listens on this address.
    Direct(SocketAddr),
    /// The server is behind the relay that listens on this address.
    Relay(SocketAddr),
    /// The server is behind the tunnel of a client that is connected with `trilby connect`.
    Tunnel(TunnelId),
}

/// Identifies a tunnel within one proxy. An older tunnel has a lower ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TunnelId(pub(crate) u64);

/// Readiness of an endpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// The endpoint accepts new calls.
    Ready,
    /// The endpoint is starting, or is failing its readiness probe.
    Unready,
    /// The endpoint completes its calls in flight, but receives no new calls.
    Terminating,
}

// === impl Endpoint ===

impl Endpoint {
    /// Creates a ready endpoint with no pod name, node or zone.
    pub fn bare(destination: impl Into<Destination>) -> Self {
        let destination = destination.into();
        Self {
            destination,
            name: destination.to_string().into(),
            node: None,
            zone: None,
            state: State::Ready,
        }
    }
}

// === impl Destination ===

impl Destination {
    /// Returns the address to which the proxy connects, or `None` for a tunnel.
    pub const fn address(self) -> Option<SocketAddr> {
        match self {
            Self::Direct(address) | Self::Relay(address) => Some(address),
            Self::Tunnel(_) => None,
        }
    }

    /// Returns the IP address of the pod or host, or `None` for a tunnel.
    pub fn ip(self) -> Option<IpAddr> {
        self.address().map(|address| address.ip())
    }

    /// Returns true if the endpoint is a connected client.
    pub const fn is_tunnel(self) -> bool {
        matches!(self, Self::Tunnel(_))
    }
}

impl From<SocketAddr> for Destination {
    fn from(address: SocketAddr) -> Self {
        Self::Direct(address)
    }
}

impl From<TunnelId> for Destination {
    fn from(tunnel: TunnelId) -> Self {
        Self::Tunnel(tunnel)
    }
}

impl fmt::Display for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Direct(address) | Self::Relay(address) => address.fmt(f),
            Self::Tunnel(TunnelId(number)) => write!(f, "tunnel/{number}"),
        }
    }
}
