//! Tracks the ready pods of the shared instance. A client needs a tunnel to each of them.

use tokio::sync::watch;
use trilby_proxy_core::endpoint::{Endpoint, State};
use trilby_tunnel::InstanceState;

/// The ready pods of the shared instance.
#[derive(Debug, Default)]
pub struct Peers(watch::Sender<InstanceState>);

impl Peers {
    /// Replaces the pods of the instance.
    pub fn set(&self, pods: &[Endpoint]) {
        let ready = pods.iter().filter(|pod| pod.state == State::Ready);
        let pods = ready.map(|pod| pod.name.to_string()).collect();
        self.0.send_replace(InstanceState { pods });
    }

    pub(super) fn subscribe(&self) -> watch::Receiver<InstanceState> {
        self.0.subscribe()
    }
}
