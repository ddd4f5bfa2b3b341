//! What is watched.

use trilby_crds::ResourceType;
use trilby_model::shared::{BOUND_TO, INSTANCE};

use super::kind::{BoundKind, ObjectKind};

/// A kind of objects that decide about instances.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    /// The `SharedInstance`s.
    Instances,
    /// What they say about daprd for all of their pods.
    Namespaces,
    /// Workloads whose pods may use an instance.
    Workloads(BoundKind),
    /// Pods that use an instance.
    Pods,
    /// The endpoints of the apps.
    EndpointSlices,
    /// What instances are made of.
    Objects(ObjectKind),
    /// Configurations of daprd.
    Configurations,
    /// Components, for the input bindings among them.
    Components,
}

// === impl Source ===

impl Source {
    /// All of them. Secrets are read by name, so that nobody needs the right to list them.
    pub fn all() -> impl Iterator<Item = Self> {
        let objects = ObjectKind::ALL.into_iter();
        let objects = objects.filter(|kind| *kind != ObjectKind::Secret);
        let others = [
            Self::Instances,
            Self::Namespaces,
            Self::Pods,
            Self::EndpointSlices,
            Self::Configurations,
            Self::Components,
        ];
        let workloads = BoundKind::ALL.into_iter().map(Self::Workloads);
        let others = others.into_iter().chain(workloads);
        others.chain(objects.map(Self::Objects))
    }

    /// How the API server knows the kind.
    pub const fn resource_type(self) -> ResourceType {
        match self {
            Self::Instances => ResourceType::new(
                "trilby.dev",
                "v1alpha1",
                "SharedInstance",
                "sharedinstances",
            ),
            Self::Namespaces => ResourceType::new("", "v1", "Namespace", "namespaces"),
            Self::Workloads(kind) => kind.resource_type(),
            Self::Pods => ResourceType::new("", "v1", "Pod", "pods"),
            Self::EndpointSlices => {
                ResourceType::new("discovery.k8s.io", "v1", "EndpointSlice", "endpointslices")
            }
            Self::Objects(kind) => kind.resource_type(),
            Self::Configurations => {
                ResourceType::new("dapr.io", "v1alpha1", "Configuration", "configurations")
            }
            Self::Components => ResourceType::new("dapr.io", "v1alpha1", "Component", "components"),
        }
    }

    /// The label that objects must have to be looked at, if only some are.
    pub const fn label(self) -> Option<&'static str> {
        match self {
            Self::Pods => Some(BOUND_TO),
            Self::EndpointSlices | Self::Objects(_) => Some(INSTANCE),
            _ => None,
        }
    }
}
