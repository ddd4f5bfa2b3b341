//! Adds the tunnels of connected clients to the app's endpoints.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use tokio::{
    sync::watch,
    time::{Instant, timeout_at},
};
use trilby_crds::shared_instance::Client;
use trilby_proxy_core::{
    access::ActorTypes,
    tunnels::{TooManyTunnels, Tunnels},
};

use super::Forwarder;
use crate::upstream::TunnelSender;

/// Time for which daprd keeps the configuration of a client that replaced the app's pods and left.
const RETURN_TIMEOUT: Duration = Duration::from_secs(30);

/// Keeps a tunnel among the app's endpoints until this value is dropped.
#[derive(Debug)]
pub(crate) struct TunnelEndpoint {
    forwarder: Arc<Forwarder>,
    address: SocketAddr,
    /// The client's unique name.
    pub(crate) name: String,
}

// === impl Forwarder ===

impl Forwarder {
    /// Adds a tunnel that is not ready yet.
    pub(crate) fn open_tunnel(
        self: &Arc<Self>,
        client: Client,
        session: &str,
        actor_types: ActorTypes,
    ) -> Result<TunnelEndpoint, TooManyTunnels> {
        let (address, name) =
            self.change_tunnels(|tunnels| tunnels.open(client, session, actor_types))?;
        Ok(TunnelEndpoint {
            forwarder: self.clone(),
            address,
            name,
        })
    }

    /// Returns the connected clients, oldest first.
    pub fn clients(&self) -> watch::Receiver<Vec<Client>> {
        self.clients.subscribe()
    }

    /// Returns true shortly after a client has stopped replacing the app's pods. Its process is
    /// probably restarting, and a return to the pods' configuration would cost two restarts of daprd.
    pub(super) fn expects_replacing_client(&self) -> bool {
        let state = self.state.lock();
        let is_recent = state
            .last_replaced
            .is_some_and(|time| time.elapsed() < RETURN_TIMEOUT);
        is_recent && !state.tunnels.replaces_pods()
    }

    /// Waits until a client is ready, but only during the startup of a daprd that must read the app's
    /// configuration from a client. The time counts from daprd's first request, because clients
    /// cannot reach this pod before daprd has loaded its Components.
    pub(super) async fn wait_for_client(&self) {
        let Some(wait) = self.kind.client_wait() else {
            return;
        };
        let deadline = *self.first_startup_request.get_or_init(Instant::now) + wait;
        let mut changes = self.changes.subscribe();
        let has_client = |(): &()| self.state.lock().pool.has_ready_tunnel();
        // Without a client, the request goes to the app's pods or fails.
        let _ = timeout_at(deadline, changes.wait_for(has_client)).await;
    }

    fn change_tunnels<T>(&self, change: impl FnOnce(&mut Tunnels) -> T) -> T {
        let mut state = self.state.lock();
        if state.tunnels.replaces_pods() {
            state.last_replaced = Some(Instant::now());
        }
        let result = change(&mut state.tunnels);
        self.clients
            .send_replace(state.tunnels.clients().cloned().collect());
        self.update_pool(state);
        result
    }
}

// === impl TunnelEndpoint ===

impl TunnelEndpoint {
    /// Sets the HTTP/2 connection on which the tunnel's calls are sent.
    pub(crate) fn attach(&self, sender: TunnelSender) {
        self.forwarder
            .upstream
            .set_tunnel(self.address, Some(sender));
    }

    pub(crate) fn set_ready(&self, ready: bool) {
        self.forwarder
            .change_tunnels(|tunnels| tunnels.set_ready(self.address, ready));
    }

    /// Waits until a newer tunnel of the same client has replaced this one.
    pub(crate) async fn replaced(&self) {
        let mut clients = self.forwarder.clients();
        while self.forwarder.state.lock().tunnels.is_open(self.address) {
            // This cannot fail, because the forwarder owns the sender.
            let _ = clients.changed().await;
        }
    }
}

impl Drop for TunnelEndpoint {
    fn drop(&mut self) {
        self.forwarder
            .change_tunnels(|tunnels| tunnels.close(self.address));
        self.forwarder.upstream.set_tunnel(self.address, None);
    }
}
