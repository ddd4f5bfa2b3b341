//! Settings of the listeners for clients that are not pods of the app.

/// Settings of the listeners.
#[derive(Debug)]
pub struct Settings {
    /// ID of the app.
    pub app_id: String,
    /// Namespace of the app.
    pub namespace: String,
    /// Name of this pod.
    pub pod: String,
    /// Maximum size of a request body, in bytes. daprd itself limits the messages of gRPC streams.
    pub max_body: usize,
    /// The app, which determines whether clients can receive its calls.
    pub app: HostedApp,
}

/// The app that daprd calls, as far as it concerns tunnels.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HostedApp {
    /// daprd does not call an app through the proxy.
    None,
    /// daprd calls this fixed `host:port`.
    Address(String),
    /// daprd calls the forwarder's endpoints, which may include tunnels.
    Endpoints {
        /// The app's protocol: `http`, `h2c` or `grpc`.
        protocol: &'static str,
        /// True if the app has pods in the cluster.
        has_pods: bool,
    },
}

/// How the clients of a listener are authorized.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Authorization {
    /// Each request needs an API key.
    Key,
    /// The Kubernetes API server has authorized the connection.
    PortForward,
}
