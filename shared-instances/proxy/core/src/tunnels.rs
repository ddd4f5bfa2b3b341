//! Tracks the clients that are connected through tunnels, and merges them with the app's pods.

use std::{collections::BTreeMap, sync::Arc};

use trilby_crds::shared_instance::Client;

use crate::{
    access::ActorTypes,
    endpoint::{Destination, Endpoint, State, TunnelId},
};

/// Maximum number of tunnels per key. All clients that use a kubeconfig count as one key.
const MAX_TUNNELS_PER_KEY: usize = 10;

/// The open tunnels, oldest first.
#[derive(Debug, Default)]
pub struct Tunnels {
    open: BTreeMap<TunnelId, Tunnel>,
    opened: u64,
}

#[derive(Debug)]
struct Tunnel {
    /// The name that the client asked for. `client.name` may have a number appended.
    requested_name: String,
    session: String,
    client: Client,
    actor_types: ActorTypes,
}

/// The key already has the maximum number of tunnels.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{MAX_TUNNELS_PER_KEY} clients are already connected with these credentials")]
pub struct TooManyTunnels;

// === impl Tunnels ===

impl Tunnels {
    /// Adds a tunnel, and returns its ID and the client's unique name. An earlier tunnel of
    /// the same session and key is removed, because the client has given up on it.
    ///
    /// # Errors
    /// Fails if the client's key has too many tunnels.
    pub fn open(
        &mut self,
        mut client: Client,
        session: &str,
        actor_types: ActorTypes,
    ) -> Result<(TunnelId, String), TooManyTunnels> {
        self.open
            .retain(|_, tunnel| tunnel.session != session || tunnel.client.key != client.key);
        let of_key = self.clients().filter(|other| other.key == client.key);
        if of_key.count() >= MAX_TUNNELS_PER_KEY {
            return Err(TooManyTunnels);
        }
        self.opened += 1;
        let id = TunnelId(self.opened);
        let name = self.unique(&client.name);
        let tunnel = Tunnel {
            requested_name: std::mem::replace(&mut client.name, name.clone()),
            session: session.to_owned(),
            client,
            actor_types,
        };
        self.open.insert(id, tunnel);
        Ok((id, name))
    }

    fn unique(&self, name: &str) -> String {
        let numbered = (2..=self.open.len() + 1).map(|number| format!("{name}-{number}"));
        let mut names = [name.to_owned()].into_iter().chain(numbered);
        // There are more candidates than tunnels, so one candidate is free.
        let free = names.find(|name| self.clients().all(|client| client.name != *name));
        free.unwrap_or_default()
    }

    /// Removes a tunnel.
    pub fn close(&mut self, id: TunnelId) {
        self.open.remove(&id);
    }

    /// Returns true if the tunnel has not been closed or replaced.
    pub fn is_open(&self, id: TunnelId) -> bool {
        self.open.contains_key(&id)
    }

    /// Returns the actor types that an endpoint may host. A closed tunnel may host none.
    pub fn actor_types(&self, endpoint: Destination) -> ActorTypes {
        let Destination::Tunnel(id) = endpoint else {
            return ActorTypes::All;
        };
        match self.open.get(&id) {
            Some(tunnel) => tunnel.actor_types.clone(),
            None => ActorTypes::Only(Arc::default()),
        }
    }

    /// Records whether the client's process accepts connections.
    pub fn set_ready(&mut self, id: TunnelId, ready: bool) {
        if let Some(tunnel) = self.open.get_mut(&id) {
            tunnel.client.ready = ready;
        }
    }

    /// Returns the connected clients, oldest first.
    pub fn clients(&self) -> impl Iterator<Item = &Client> {
        self.open.values().map(|tunnel| &tunnel.client)
    }

    /// Returns true if a ready client receives calls instead of the app's pods.
    pub fn replaces_pods(&self) -> bool {
        self.clients()
            .any(|client| client.ready && client.replaces_pods)
    }

    /// Returns the endpoints for `pods` and for the tunnels. While a ready client replaces the pods,
    /// all other endpoints are unready. They stay listed, so that their actors are deactivated.
    pub fn endpoints(&self, pods: &[Endpoint]) -> Vec<Endpoint> {
        let is_replaced = self.replaces_pods();
        let pods = pods.iter().map(|pod| Endpoint {
            state: match pod.state {
                State::Ready if is_replaced => State::Unready,
                state => state,
            },
            ..pod.clone()
        });
        let tunnels = self.open.iter().map(|(id, tunnel)| {
            let is_ready = tunnel.client.ready && tunnel.client.replaces_pods == is_replaced;
            Endpoint {
                // Actors are assigned by name, and the oldest tunnel with a name wins.
                name: format!("client/{}", tunnel.requested_name).into(),
                state: if is_ready {
                    State::Ready
                } else {
                    State::Unready
                },
                ..Endpoint::bare(*id)
            }
        });
        pods.chain(tunnels).collect()
    }
}
