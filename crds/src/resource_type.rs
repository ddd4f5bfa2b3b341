//! Identifies a type of Kubernetes resource.

use k8s_openapi::api::core::v1::ObjectReference;
use kube_core::{ApiResource, GroupVersionKind};

/// The group, version, kind and plural name of a Kubernetes resource type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ResourceType {
    /// API group, or an empty string for the core group.
    pub group: &'static str,
    /// API version within the group.
    pub version: &'static str,
    /// Kind of the objects, such as `Deployment`.
    pub kind: &'static str,
    /// Plural name used in API paths, such as `deployments`.
    pub plural: &'static str,
}

// === impl ResourceType ===

impl ResourceType {
    /// Creates a resource type from its group, version, kind and plural name.
    pub const fn new(
        group: &'static str,
        version: &'static str,
        kind: &'static str,
        plural: &'static str,
    ) -> Self {
        Self {
            group,
            version,
            kind,
            plural,
        }
    }

    /// Returns the `apiVersion` of objects of this type, such as `apps/v1`.
    pub fn api_version(self) -> String {
        match self.group {
            "" => self.version.to_owned(),
            group => format!("{group}/{}", self.version),
        }
    }

    /// Returns a reference to an object of this type, for use as the subject of an Event.
    pub fn object_ref(self, namespace: &str, name: &str, uid: &str) -> ObjectReference {
        ObjectReference {
            api_version: Some(self.api_version()),
            kind: Some(self.kind.to_owned()),
            namespace: Some(namespace.to_owned()),
            name: Some(name.to_owned()),
            uid: Some(uid.to_owned()),
            ..ObjectReference::default()
        }
    }
}

impl From<ResourceType> for ApiResource {
    fn from(resource: ResourceType) -> Self {
        let kind = GroupVersionKind::gvk(resource.group, resource.version, resource.kind);
        Self::from_gvk_with_plural(&kind, resource.plural)
    }
}
