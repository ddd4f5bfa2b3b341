//! The cluster-wide settings of shared instances.

use k8s_openapi::api::networking::v1::NetworkPolicyPeer;
use serde::Deserialize;
use trilby_sidecar::Defaults;

/// Cluster-wide settings for shared instances.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// The injector's default annotations, used if neither a workload nor its namespace sets them.
    pub defaults: Defaults,
    /// Major and minor version of the Kubernetes API server.
    pub kubernetes: (u32, u32),
    /// Namespace of the control plane.
    pub namespace: String,
    /// Name of the Configuration that enables or disables mTLS. This Configuration is in the
    /// control plane namespace.
    pub configuration: String,
    /// The clients that the policies of instances admit. If `None`, no policies are created.
    pub peers: Option<Peers>,
    /// The Gateway that exposes apps with API keys. If `None`, keys work only inside the cluster.
    pub gateway: Option<Gateway>,
}

/// The clients that may connect to a shared instance, in addition to its bound pods. An empty list
/// admits no client.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Peers {
    /// Peers that may connect to daprd's internal mTLS port. Other daprd processes call the app
    /// through this port. `None` admits the peers that would reach the app's sidecars.
    pub callers: Option<Vec<NetworkPolicyPeer>>,
    /// Peers that may connect to the metrics ports and to the proxy's health port. `None` admits
    /// the peers that would reach the metrics of the app's sidecars.
    pub monitoring: Option<Vec<NetworkPolicyPeer>>,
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
    /// Name of the Gateway's HTTPS listener.
    pub section_name: String,
    /// Pattern of the host names, with the placeholders `{appId}` and `{namespace}`.
    pub hostname: String,
    /// Port on which clients reach the listener.
    pub port: u16,
}
