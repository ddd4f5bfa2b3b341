//! Tracks the ready pods of the shared instance. A client needs a tunnel to each of them.

use std::pin::pin;

use futures::StreamExt;
use kube::Client;
use tokio::sync::{Notify, watch};
use trilby_proxy_core::endpoint::State;
use trilby_tunnel::InstanceState;

use crate::endpoints::service_endpoints;

/// The ready pods of the shared instance.
#[derive(Debug, Default)]
pub struct Peers {
    state: watch::Sender<InstanceState>,
    is_needed: Notify,
}

impl Peers {
    /// Follows the endpoints of the instance's Service forever. The watch starts with the first
    /// tunnel, because most instances never have one.
    pub async fn follow(&self, client: Client, namespace: &str, service: &str) {
        self.is_needed.notified().await;
        let mut updates = pin!(service_endpoints(client, namespace, service, None));
        while let Some(endpoints) = updates.next().await {
            let ready = endpoints.iter().filter(|pod| pod.state == State::Ready);
            self.set(ready.map(|pod| pod.name.to_string()));
        }
    }

    /// Replaces the names of the ready pods.
    pub fn set(&self, pods: impl Iterator<Item = String>) {
        let pods = pods.collect();
        self.state.send_replace(InstanceState { pods });
    }

    pub(super) fn subscribe(&self) -> watch::Receiver<InstanceState> {
        self.is_needed.notify_one();
        self.state.subscribe()
    }
}
