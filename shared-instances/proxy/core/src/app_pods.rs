//! Detects that an app has moved from its shared instance to sidecars, or has yet to leave them.

use std::net::SocketAddr;

use crate::endpoint::{Endpoint, State};

/// The app's bound pods, and its pods that have a sidecar.
#[derive(Debug, Default)]
pub struct AppPods {
    bound: Vec<Endpoint>,
    /// The bound pods at the last time when one of them was not terminating.
    last_active: Vec<Endpoint>,
    /// `None` until the pods have been listed.
    sidecars: Option<Vec<Endpoint>>,
}

impl AppPods {
    /// Replaces the bound pods.
    pub fn set_bound(&mut self, pods: Vec<Endpoint>) {
        if has_active(&pods) {
            self.last_active.clone_from(&pods);
        }
        self.bound = pods;
    }

    /// Replaces the pods that have a sidecar. Each address must have daprd's internal gRPC port.
    pub fn set_sidecars(&mut self, pods: Vec<Endpoint>) {
        self.sidecars = Some(pods);
    }

    /// Returns the ready sidecars once they have replaced all bound pods. The list is empty before
    /// that, and also while the app moves to the instance.
    pub fn successors(&self) -> Vec<SocketAddr> {
        if self.last_active.is_empty() || has_active(&self.bound) {
            return Vec::new();
        }
        let sidecars = self.sidecars.iter().flatten();
        let ready = sidecars.filter(|pod| pod.state == State::Ready);
        ready.filter_map(|pod| pod.destination.address()).collect()
    }

    /// Returns true if sidecars may be doing the app's work, and no bound pod is ready to share it.
    pub fn may_rely_on_sidecars(&self) -> bool {
        self.sidecars.as_deref().is_none_or(has_ready) && !has_ready(&self.bound)
    }

    /// Returns the endpoints for daprd's calls. If the pods have successors, the last ones keep their
    /// calls while they terminate, because no bound pod will follow for which a call could wait.
    pub fn endpoints(&self) -> Vec<Endpoint> {
        if self.successors().is_empty() {
            return self.bound.clone();
        }
        let exists = |pod: &&Endpoint| self.bound.iter().any(|listed| listed.name == pod.name);
        self.last_active.iter().filter(exists).cloned().collect()
    }
}

fn has_active(pods: &[Endpoint]) -> bool {
    pods.iter().any(|pod| pod.state != State::Terminating)
}

pub(crate) fn has_ready(pods: &[Endpoint]) -> bool {
    pods.iter().any(|pod| pod.state == State::Ready)
}
