//! The desired configuration of a shared instance, and the route from its daprd to the app.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{
    Affinity, ResourceRequirements, Toleration, TopologySpreadConstraint,
};
use trilby_model::{knative, shared::Names};

use super::app_volume::AppVolume;
use crate::options::App as AppOptions;

/// The desired configuration of one shared instance.
#[derive(Clone, Debug)]
pub struct Instance {
    /// The instance's app ID and the names of its objects.
    pub names: Names,
    /// Namespace of the instance and its app.
    pub namespace: String,
    /// daprd settings, as the `dapr.io/...` annotations that a pod with a sidecar would have.
    pub annotations: BTreeMap<String, String>,
    /// Additional annotations for the instance's pods. On a conflict, the `dapr.io/...` keys in the
    /// `annotations` field take precedence.
    pub pod_annotations: BTreeMap<String, String>,
    /// Additional labels for the instance's pods. On a conflict, Trilby's labels take precedence.
    pub pod_labels: BTreeMap<String, String>,
    /// Location of the app that daprd calls.
    pub app: App,
    /// Container image of the proxy.
    pub proxy_image: String,
    /// Additional proxy arguments, such as `--hold-limit`. A flag and its value are separate items.
    pub proxy_args: Vec<String>,
    /// Service account of the pods. If `None`, the pods use a dedicated service account for this
    /// instance.
    pub service_account: Option<String>,
    /// Resource requirements of daprd. If `None`, the requirements come from the annotations.
    pub resources: Option<ResourceRequirements>,
    /// Resource requirements of the proxy.
    pub proxy_resources: Option<ResourceRequirements>,
    /// Image pull Secrets, in addition to those of the service account.
    pub pull_secrets: Vec<String>,
    /// The volumes of the app's pods, by name. daprd gets those that its annotations name.
    pub volumes: BTreeMap<String, AppVolume>,
    /// Priority class name of the pods, if any.
    pub priority_class: Option<String>,
    /// Node selector of the pods. `kubernetes.io/os` is always set to `linux`.
    pub node_selector: BTreeMap<String, String>,
    /// Tolerations of the pods.
    pub tolerations: Vec<Toleration>,
    /// Affinity rules of the pods.
    pub affinity: Option<Affinity>,
    /// Topology spread constraints of the pods. If `None`, the pods are spread evenly across nodes
    /// where possible.
    pub topology_spread_constraints: Option<Vec<TopologySpreadConstraint>>,
}

/// Location of the app that a shared instance calls.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum App {
    /// The instance has no app to call.
    None,
    /// The app runs in the pods behind [`Names::app_service`]. The value is the app's port, which
    /// defaults to the `dapr.io/app-port` annotation. If neither is set, there is no app to call.
    Pods(Option<u16>),
    /// The app has no pods. It runs in processes that connect with `trilby connect`.
    Clients,
    /// The app is the Knative Service with this name, in the instance's namespace. Calls go through
    /// Knative's ingress, so that Knative counts them and scales the app up from zero.
    Knative(String),
    /// The app is at a fixed address.
    Address {
        /// Host name or IP address of the app, without a scheme.
        host: String,
        /// Port of the app. Must not be 0.
        port: u16,
    },
}

/// The reason why a shared instance's pod template cannot be built. The message is shown to the
/// user.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TemplateError {
    /// A Knative Service or a client of `trilby connect` requires TLS. Both are reached through a
    /// server that reads each request.
    #[error(
        "dapr.io/app-protocol: \"{0}\" requires TLS up to the app, which Knative's ingress and \
         trilby connect do not support; serve the app over \"http\", \"h2c\" or \"grpc\""
    )]
    Tls(&'static str),
    /// The app's address has port 0.
    #[error("the app at \"{0}\" has no port; set it to a number from 1 to 65535")]
    NoPort(String),
}

/// The route from daprd to the app.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Channel {
    None,
    /// daprd calls the proxy, which forwards to the app's pods on this port.
    Pods(u16),
    /// daprd calls the proxy, which forwards to connected clients only.
    Clients,
    /// daprd calls the proxy, which forwards to this `host:port`.
    Address(String),
    /// daprd calls the app directly, without the proxy.
    Direct {
        host: String,
        port: u16,
    },
}

// === impl App ===

impl App {
    /// Returns the route to the app. `domain` is the DNS domain of the Services in its namespace.
    pub(super) fn channel(
        &self,
        options: &AppOptions,
        domain: &str,
    ) -> Result<Channel, TemplateError> {
        let tls = options.known_protocol().filter(|_| options.uses_tls());
        let annotated = u16::try_from(options.port).unwrap_or_default();
        match (self, tls) {
            (Self::Address { host, port: 0 }, _) => Err(TemplateError::NoPort(host.clone())),
            (Self::Address { host, port }, Some(_)) => Ok(Channel::Direct {
                host: host.clone(),
                port: *port,
            }),
            (Self::Address { host, port }, None) => Ok(Channel::Address(address(host, *port))),
            (Self::Pods(port), _) => match port.unwrap_or(annotated) {
                0 => Ok(Channel::None),
                port => Ok(Channel::Pods(port)),
            },
            (Self::Knative(_) | Self::Clients, Some(protocol)) => Err(TemplateError::Tls(protocol)),
            (Self::Clients, None) => Ok(Channel::Clients),
            (Self::Knative(name), None) => {
                let host = format!("{name}.{domain}");
                Ok(Channel::Address(address(&host, knative::SERVICE_PORT)))
            }
            (Self::None, _) => Ok(Channel::None),
        }
    }
}

/// Formats `host:port`, with brackets around an IPv6 address.
fn address(host: &str, port: u16) -> String {
    if host.contains(':') && !host.starts_with('[') {
        format!("[{host}]:{port}")
    } else {
        format!("{host}:{port}")
    }
}
