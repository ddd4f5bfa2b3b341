//! The reasons for rejecting a pod.

use trilby_model::{AppIdError, shared::ModeError};

use crate::{Defaults, SettingOrigin, shared::Unfit};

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
    /// The pod's deployment mode is not recognized.
    #[error(transparent)]
    Mode(ModeError),
    /// The mode of the pod's namespace is not recognized. The message omits the value, because the
    /// webhook's caller is not authenticated.
    #[error(
        "trilby.dev/mode on the namespace is not a valid mode; use \"sidecar\", \
         \"shared-deployment\" or \"shared-daemonset\""
    )]
    NamespaceMode,
    /// The pod lacks these security annotations, which its namespace names but cannot set.
    #[error(
        "{} on the namespace: a namespace cannot set this security setting, so the pod would run \
         without it; set it on the pod template, or remove it from the namespace",
        .0.join(", ")
    )]
    NamespaceSecurity(Vec<&'static str>),
    /// The pod requests a shared instance, but shared instances are disabled in the cluster.
    #[error(
        "trilby.dev/mode: shared instances are disabled in this cluster{}; use \"sidecar\", or \
         enable them with the Helm value global.sharedInstances.enabled",
        origin_suffix(*.0)
    )]
    SharedInstancesOff(SettingOrigin),
    /// The pod names a shared mode, but has settings that cannot work on a shared instance. The
    /// rejection stops the rollout of its workload, so that the old pods keep serving.
    #[error("{0}")]
    Unfit(Unfit),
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

impl Defaults {
    /// Rejects a pod that would run without a security setting that its namespace names.
    /// `is_on_pod` returns true for the pod's own annotations.
    ///
    /// # Errors
    /// Returns the denial, which names all missing annotations.
    pub fn require_security_settings(
        &self,
        is_on_pod: impl Fn(&str) -> bool,
    ) -> Result<(), Denial> {
        let missing = self.missing_security_settings(is_on_pod);
        if missing.is_empty() {
            return Ok(());
        }
        Err(Denial::NamespaceSecurity(missing))
    }
}

impl Denial {
    /// Returns true if the pod could be admitted in the mode `sidecar`. An instance has a lower limit
    /// for the length of an app ID.
    pub(super) const fn may_be_caused_by_mode(&self) -> bool {
        matches!(
            self,
            Self::AppId(_)
                | Self::Mode(_)
                | Self::NamespaceMode
                | Self::SharedInstancesOff(_)
                | Self::Unfit(_)
        )
    }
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
