//! The kinds of apps to which the forwarder delivers calls.

use std::time::Duration;

/// Where the app runs. This determines how daprd's startup requests and events are delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AppKind {
    /// The app has pods or a fixed address. Clients may connect in addition.
    Pods,
    /// The app has pods, but daprd restarted in order to read the configuration of a client.
    PodsWithClient {
        /// How long daprd's startup requests wait for the client.
        wait: Duration,
    },
    /// The app has no pods, so its only endpoints are connected clients.
    Clients {
        /// How long daprd's startup requests wait for a client.
        wait: Duration,
    },
    /// The endpoints belong to the ingress of a Knative Service.
    Knative {
        /// How long daprd's startup requests are retried.
        startup_timeout: Duration,
    },
}

impl AppKind {
    /// Returns true if daprd reads the app's configuration from a client.
    pub(super) fn expects_client(self) -> bool {
        matches!(self, Self::PodsWithClient { .. } | Self::Clients { .. })
    }
}
