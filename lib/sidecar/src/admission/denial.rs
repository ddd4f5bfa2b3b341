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
    #[error("{error}{}", origin_suffix(*.origin))]
    Mode {
        /// The parse error, which contains the invalid value.
        error: ModeError,
        /// The place where the mode is set.
        origin: SettingOrigin,
    },
    /// The pod requests a shared instance, but shared instances are disabled in the cluster.
    #[error(
        "trilby.dev/mode: shared instances are disabled in this cluster{}; use \"sidecar\", or \
         enable them with the Helm value global.sharedInstances.enabled",
        origin_suffix(*.0)
    )]
    SharedInstancesOff(SettingOrigin),
    /// Listing the Components in the pod's namespace failed.
    #[error("failed to list the components to inject: {0}")]
    Components(String),
    /// The patch is too large or cannot be serialized.
    #[error("failed to patch the pod for Dapr: {0}")]
    Patch(serde_json::Error),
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
