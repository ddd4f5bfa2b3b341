//! The sets of objects that the rollout controller watches.

use trilby_crds::ResourceType;
use trilby_model::{APP_ID, rollout::IMAGES_CONFIG_MAP};

/// A set of objects that is listed and watched.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    /// Namespaces, for their windows.
    Namespaces,
    /// Deployments of apps and of the control plane.
    Deployments,
    /// Each StatefulSet of an app or of the control plane.
    StatefulSets,
    /// Each DaemonSet of an app.
    DaemonSets,
    /// Pods that have an app ID.
    Pods,
    /// `PodDisruptionBudget`s.
    Budgets,
    /// The `ConfigMap` with the images of the rollout.
    Images,
    /// The `ConfigMap` with the current trust anchors.
    TrustBundle,
}

impl Source {
    /// All sources.
    pub const ALL: [Self; 8] = [
        Self::Namespaces,
        Self::Deployments,
        Self::StatefulSets,
        Self::DaemonSets,
        Self::Pods,
        Self::Budgets,
        Self::Images,
        Self::TrustBundle,
    ];
    pub(super) const WORKLOADS: [Self; 3] =
        [Self::Deployments, Self::StatefulSets, Self::DaemonSets];

    /// Returns the type of the source's objects.
    pub const fn resource_type(self) -> ResourceType {
        let (group, kind, plural) = match self {
            Self::Namespaces => ("", "Namespace", "namespaces"),
            Self::Deployments => ("apps", "Deployment", "deployments"),
            Self::StatefulSets => ("apps", "StatefulSet", "statefulsets"),
            Self::DaemonSets => ("apps", "DaemonSet", "daemonsets"),
            Self::Pods => ("", "Pod", "pods"),
            Self::Budgets => ("policy", "PodDisruptionBudget", "poddisruptionbudgets"),
            Self::Images | Self::TrustBundle => ("", "ConfigMap", "configmaps"),
        };
        ResourceType::new(group, "v1", kind, plural)
    }

    /// Returns the name of the source's only object, which is in the control plane's namespace.
    /// Returns `None` if the source covers all namespaces.
    pub const fn object_name(self) -> Option<&'static str> {
        match self {
            Self::Images => Some(IMAGES_CONFIG_MAP),
            Self::TrustBundle => Some("dapr-trust-bundle"),
            _ => None,
        }
    }

    /// Returns the field selector and the label selector of the source's objects.
    pub fn selectors(self) -> (Option<String>, Option<String>) {
        let field = self
            .object_name()
            .map(|name| format!("metadata.name={name}"));
        (field, (self == Self::Pods).then(|| APP_ID.to_owned()))
    }
}
