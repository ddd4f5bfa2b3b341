use serde::{Deserialize, Serialize};
use trilby_test_tools::KubernetesRelease;

/// The kind of cluster to run. The default is the cluster of the demo.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Spec {
    /// Number of nodes, from 1 to [`crate::MAX_NODES`]. The first node also runs the API server.
    pub nodes: u8,
    /// Version of the API server, its controllers, the kubelets and kube-proxy.
    pub release: KubernetesRelease,
    /// If true, each node runs kube-router's firewall, which enforces `NetworkPolicies`.
    pub has_firewall: bool,
}

impl Spec {
    /// Returns the default cluster with this number of nodes.
    pub const fn with_nodes(nodes: u8) -> Self {
        Self {
            nodes,
            release: KubernetesRelease::Default,
            has_firewall: false,
        }
    }
}

impl Default for Spec {
    fn default() -> Self {
        Self::with_nodes(1)
    }
}
