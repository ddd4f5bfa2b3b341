//! An endpoint of the app.

use std::{net::SocketAddr, sync::Arc};

/// An endpoint of the app: either a pod, or one address of an external host that runs the app.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// Address on which the endpoint listens.
    pub address: SocketAddr,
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
    pub fn bare(address: SocketAddr) -> Self {
        Self {
            address,
            name: address.to_string().into(),
            node: None,
            zone: None,
            state: State::Ready,
        }
    }
}
