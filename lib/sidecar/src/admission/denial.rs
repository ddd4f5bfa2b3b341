//! The reasons for rejecting a pod.

use trilby_model::{AppIdError, shared::ModeError};

use crate::SettingOrigin;

/// The reason why a pod is rejected. The message is shown to the user.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Denial {
    /// The object cannot be parsed as a pod.
    #[error("failed to unmarshal the pod: {0}")]
    Object(serde_json::Error),
    /// The annotations have this many bytes, which is more than Kubernetes allows.
    #[error(
        "metadata.annotations: {0} bytes exceed the Kubernetes limit of 256 KiB; shorten the \
         annotations"
    )]
    AnnotationSize(usize),
    /// The app ID is missing or invalid.
    #[error(transparent)]
    AppId(#[from] AppIdError),
    /// The pod's deployment mode is not recognized. The injector does not fall back to a sidecar,
    /// because the app could then run with both sidecars and a shared instance.
    #[error(transparent)]
    Mode(ModeError),
    /// The mode of the pod's namespace is not recognized. The message omits the value, because the
    /// webhook's caller is not authenticated.
    #[error(
        "trilby.dev/mode on the namespace is not a valid mode; use \"sidecar\", \
         \"shared-deployment\" or \"shared-daemonset\""
    )]
    NamespaceMode,
    /// The pod requests a shared instance, but shared instances are disabled in the cluster.
    #[error(
        "trilby.dev/mode: shared instances are disabled in this cluster{}; use \"sidecar\", or \
         enable them with the Helm value global.sharedInstances.enabled",
        origin_suffix(*.0)
    )]
    SharedInstancesOff(SettingOrigin),
    /// The pod requests a relay for an instance that serves its API over TLS.
    #[error(
        "trilby.dev/relay: the relay cannot connect to an instance with trilby.dev/api-tls-secret; \
         remove one of the two annotations"
    )]
    RelayWithTls,
    /// The pod requests pluggable components, but does not prove that it belongs to the namespace.
    #[error("dapr.io/inject-pluggable-components: {0}")]
    Owner(#[from] OwnerError),
    /// Listing the Components in the pod's namespace failed.
    #[error("failed to list the components to inject: {0}")]
    Components(String),
    /// The patch is too large or cannot be serialized.
    #[error("failed to patch the pod for Dapr: {0}")]
    Patch(serde_json::Error),
}

/// The reason why a pod cannot get the containers of its namespace's pluggable components. Dapr's
/// integration suite expects parts of these messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OwnerError {
    /// The request names no valid namespace.
    #[error("a namespace is required to inject pluggable components")]
    Namespace,
    /// The pod has no controller, or one that the injector cannot read.
    #[error(
        "pluggable components can only be injected into pods owned by a controller of the kind \
         ReplicaSet, StatefulSet, DaemonSet, Job or ReplicationController; create the pod through \
         one of them, or declare the containers in the pod and list them in \
         dapr.io/pluggable-components"
    )]
    Missing,
    /// The controller does not exist, has another UID, or could not be read. The message is the same
    /// in each case, so that it does not reveal the names of workloads.
    #[error(
        "the pod's controller owner could not be verified; see the log of the sidecar injector"
    )]
    Unverified,
}

/// Returns a message suffix that says where a mode was set. The suffix is empty if the mode is set
/// on the pod itself.
const fn origin_suffix(origin: SettingOrigin) -> &'static str {
    match origin {
        SettingOrigin::Namespace => " (the mode is set on the namespace)",
        SettingOrigin::Cluster => " (the mode is set in the injector's defaults)",
        SettingOrigin::Pod | SettingOrigin::BuiltIn => "",
    }
}
