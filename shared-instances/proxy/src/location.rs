//! Where the app runs.

use crate::endpoints::Host;

/// Where the app runs. This determines how its endpoints are found, how daprd's startup requests
/// and events are delivered, and whether clients can receive its calls.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AppLocation {
    /// daprd calls no app through the proxy.
    None,
    /// The app runs in the pods of a Service. Clients may connect in addition.
    Pods {
        /// Name of the Service.
        service: String,
        /// Port of the pods. `None` uses the Service's target port.
        port: Option<u16>,
        /// True if this replica was started in order to read the configuration of a client.
        expects_client: bool,
    },
    /// The app has no pods, so its only endpoints are connected clients.
    Clients,
    /// The app is at a fixed host.
    Host(Host),
    /// The app is a Knative Service. The addresses of its host belong to Knative's ingress.
    Knative(Host),
}

impl AppLocation {
    /// Returns the host under whose name requests address the app. An ingress routes by this name.
    pub(crate) const fn host(&self) -> Option<&Host> {
        match self {
            Self::Host(host) | Self::Knative(host) => Some(host),
            Self::None | Self::Pods { .. } | Self::Clients => None,
        }
    }

    /// Returns true if daprd reads the app's configuration from a client.
    pub(crate) const fn expects_client(&self) -> bool {
        match self {
            Self::Pods { expects_client, .. } => *expects_client,
            Self::Clients => true,
            Self::None | Self::Host(_) | Self::Knative(_) => false,
        }
    }

    pub(crate) const fn is_knative(&self) -> bool {
        matches!(self, Self::Knative(_))
    }
}
