//! The cluster-wide settings of shared instances.

use k8s_openapi::api::networking::v1::NetworkPolicyPeer;
use serde::Deserialize;

/// Cluster-wide settings for shared instances.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// Default `trilby.dev/mode`, used if neither the workload nor its namespace sets one.
    pub mode: Option<String>,
    /// Major and minor version of the Kubernetes API server.
    pub kubernetes: (u32, u32),
    /// Namespace of the control plane.
    pub namespace: String,
    /// Name of the Configuration that enables or disables mTLS. This Configuration is in the
    /// control plane namespace.
    pub configuration: String,
    /// Additional clients that may connect to a shared instance. The app's pods that use the
    /// instance may always connect. If `None`, no network policies are created.
    pub peers: Option<Peers>,
    /// The Gateway that exposes apps with API keys. If `None`, keys work only inside the cluster.
    pub gateway: Option<Gateway>,
}

/// Additional clients that may connect to a shared instance. The app's pods that use the instance
/// may always connect. An empty list allows no additional clients.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Peers {
    /// Peers that may connect to daprd's internal mTLS port. Other daprd processes call the app
    /// through this port.
    pub callers: Vec<NetworkPolicyPeer>,
    /// Peers that may connect to the metrics ports and to the proxy's health port.
    pub monitoring: Vec<NetworkPolicyPeer>,
    /// Peers that may connect to the port for API keys, while the app has a key.
    #[serde(default, rename = "keyClients")]
    pub key_clients: Vec<NetworkPolicyPeer>,
    /// Peers that may read daprd's metadata and metrics, for the health gates of sidecar rollouts.
    #[serde(default)]
    pub rollouts: Vec<NetworkPolicyPeer>,
    /// True if the cluster runs Istio in ambient mode.
    #[serde(default)]
    pub ambient: bool,
}

/// The Gateway listener through which clients outside the cluster reach shared instances.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Gateway {
    /// Name of the Gateway.
    pub name: String,
    /// Namespace of the Gateway.
    pub namespace: String,
    /// Name of the Gateway's HTTPS listener. Empty selects all listeners.
    pub section_name: String,
    /// Pattern of the host names, with the placeholders `{appId}` and `{namespace}`.
    pub hostname: String,
    /// Port on which clients reach the listener.
    pub port: u16,
}
