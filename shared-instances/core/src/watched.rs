//! The kinds of Kubernetes objects that the controller watches.

use trilby_crds::ResourceType;
use trilby_model::shared::{BOUND_TO, INSTANCE, SIDECAR_FALLBACK};

use crate::kind::{BoundKind, ObjectKind};

/// A kind of Kubernetes object that the controller watches because it affects shared instances.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum WatchedKind {
    /// `SharedInstance` resources.
    Instances,
    /// `ApiKey` resources.
    ApiKeys,
    /// Namespaces, whose annotations set daprd defaults for their pods.
    Namespaces,
    /// Workloads whose pods may use a shared instance.
    Workloads(BoundKind),
    /// Pods that are bound to a shared instance.
    Pods,
    /// Pods that have a sidecar because they cannot use their default mode.
    FallbackPods,
    /// `EndpointSlice`s, which show how many of an app's pods are ready.
    EndpointSlices,
    /// The `EndpointSlice` `kubernetes` in the namespace `default`, which lists the API servers.
    ApiServers,
    /// Objects that the controller creates for shared instances.
    Objects(ObjectKind),
    /// Dapr Configurations.
    Configurations,
    /// Dapr Components, which are watched to find input bindings.
    Components,
    /// `ResourceQuota`s, which can require requests and limits of the proxy.
    Quotas,
    /// `LimitRange`s, which can bound these requests and limits.
    LimitRanges,
    /// The `NetworkPolicies` of users, which decide who can reach an app.
    NetworkPolicies,
}

// === impl WatchedKind ===

impl WatchedKind {
    /// Returns all watched kinds. Secrets are not among them. The controller fetches each Secret by
    /// name, and watches only for deletions.
    pub fn all() -> impl Iterator<Item = Self> {
        let objects = ObjectKind::ALL.into_iter();
        let objects = objects.filter(|kind| *kind != ObjectKind::Secret);
        let others = [
            Self::Instances,
            Self::ApiKeys,
            Self::Namespaces,
            Self::Pods,
            Self::FallbackPods,
            Self::EndpointSlices,
            Self::ApiServers,
            Self::Configurations,
            Self::Components,
            Self::Quotas,
            Self::LimitRanges,
            Self::NetworkPolicies,
        ];
        let workloads = BoundKind::ALL.into_iter().map(Self::Workloads);
        let others = others.into_iter().chain(workloads);
        others.chain(objects.map(Self::Objects))
    }

    /// Returns the API group, version, kind and resource name to watch.
    pub const fn resource_type(self) -> ResourceType {
        match self {
            Self::Instances => ResourceType::new(
                "trilby.dev",
                "v1alpha1",
                "SharedInstance",
                "sharedinstances",
            ),
            Self::ApiKeys => ResourceType::new("trilby.dev", "v1alpha1", "ApiKey", "apikeys"),
            Self::Namespaces => ResourceType::new("", "v1", "Namespace", "namespaces"),
            Self::Workloads(kind) => kind.resource_type(),
            Self::Pods | Self::FallbackPods => ResourceType::new("", "v1", "Pod", "pods"),
            Self::EndpointSlices | Self::ApiServers => {
                ResourceType::new("discovery.k8s.io", "v1", "EndpointSlice", "endpointslices")
            }
            Self::Objects(kind) => kind.resource_type(),
            Self::Configurations => {
                ResourceType::new("dapr.io", "v1alpha1", "Configuration", "configurations")
            }
            Self::Components => ResourceType::new("dapr.io", "v1alpha1", "Component", "components"),
            Self::Quotas => ResourceType::new("", "v1", "ResourceQuota", "resourcequotas"),
            Self::LimitRanges => ResourceType::new("", "v1", "LimitRange", "limitranges"),
            Self::NetworkPolicies => ObjectKind::NetworkPolicy.resource_type(),
        }
    }

    /// Returns the label that watched objects must have, or `None` if all objects of the kind are
    /// watched.
    pub const fn label(self) -> Option<&'static str> {
        match self {
            Self::Pods => Some(BOUND_TO),
            Self::FallbackPods => Some(SIDECAR_FALLBACK),
            Self::EndpointSlices | Self::Objects(_) => Some(INSTANCE),
            _ => None,
        }
    }
}
