//! Settings of the listeners for clients that are not pods of the app.

use crate::{forwarder::Protocol, location::AppLocation};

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
    /// Where the app runs, which determines whether clients can receive its calls.
    pub location: AppLocation,
    /// The protocol with which daprd calls the app.
    pub protocol: Protocol,
}

/// How the clients of a listener are authorized.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Authorization {
    /// Each request needs an API key.
    Key,
    /// The Kubernetes API server has authorized the connection.
    PortForward,
}
