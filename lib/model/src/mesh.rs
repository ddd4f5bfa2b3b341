//! Facts about the service meshes that add a proxy container to pods.

/// Port on which Istio's ambient mode delivers all traffic to a pod, in an HBONE tunnel.
pub const AMBIENT_TUNNEL_PORT: i32 = 15008;

/// Source addresses that Istio's ambient mode gives to the kubelet's probes.
pub const AMBIENT_PROBE_SOURCES: [&str; 2] = [
    "169.254.7.127/32",
    "fd16:9254:7127:1337:ffff:ffff:ffff:ffff/128",
];

/// A service mesh.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mesh {
    /// Istio.
    Istio,
    /// Linkerd.
    Linkerd,
}

impl Mesh {
    /// Returns the mesh whose proxy container has this name.
    pub fn of_proxy(container: &str) -> Option<Self> {
        [Self::Istio, Self::Linkerd]
            .into_iter()
            .find(|mesh| mesh.proxy() == container)
    }

    /// Returns the name of the mesh's proxy container.
    pub const fn proxy(self) -> &'static str {
        match self {
            Self::Istio => "istio-proxy",
            Self::Linkerd => "linkerd-proxy",
        }
    }

    /// Returns the pod annotation that makes the proxy a native sidecar if its value is "true".
    pub const fn native_annotation(self) -> &'static str {
        match self {
            Self::Istio => "sidecar.istio.io/nativeSidecar",
            Self::Linkerd => "config.alpha.linkerd.io/proxy-enable-native-sidecar",
        }
    }
}
