//! Adds the tunnels of connected clients to the app's endpoints.

use std::sync::Arc;

use trilby_crds::shared_instance::Client;
use trilby_proxy_core::{access::ActorTypes, endpoint::TunnelId, tunnels::TooManyTunnels};

use super::balancer::Balancer;
use crate::upstream::{TunnelSender, Upstream};

/// Keeps a tunnel among the app's endpoints until this value is dropped.
#[derive(Debug)]
pub(crate) struct TunnelEndpoint {
    balancer: Arc<Balancer>,
    upstream: Upstream,
    id: TunnelId,
    /// The client's unique name.
    pub(crate) name: String,
}

impl TunnelEndpoint {
    /// Adds a tunnel that is not ready yet.
    pub(super) fn open(
        balancer: &Arc<Balancer>,
        upstream: &Upstream,
        client: Client,
        session: &str,
        actor_types: ActorTypes,
    ) -> Result<Self, TooManyTunnels> {
        let (id, name) =
            balancer.change_tunnels(|tunnels| tunnels.open(client, session, actor_types))?;
        Ok(Self {
            balancer: balancer.clone(),
            upstream: upstream.clone(),
            id,
            name,
        })
    }

    /// Sets the HTTP/2 connection on which the tunnel's calls are sent.
    pub(crate) fn attach(&self, sender: TunnelSender) {
        self.upstream.set_tunnel(self.id, Some(sender));
    }

    pub(crate) fn set_ready(&self, ready: bool) {
        self.balancer
            .change_tunnels(|tunnels| tunnels.set_ready(self.id, ready));
    }

    /// Waits until a newer tunnel of the same client has replaced this one.
    pub(crate) async fn replaced(&self) {
        self.balancer
            .until(|routing| !routing.tunnels().is_open(self.id))
            .await;
    }
}

impl Drop for TunnelEndpoint {
    fn drop(&mut self) {
        self.balancer
            .change_tunnels(|tunnels| tunnels.close(self.id));
        self.upstream.set_tunnel(self.id, None);
    }
}
