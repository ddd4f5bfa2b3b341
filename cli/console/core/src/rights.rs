//! The Kubernetes permissions that determine what a user can see in the console.

use std::collections::{BTreeMap, BTreeSet};

use trilby_model::Kind;

/// A Kubernetes permission that makes some of the console's data visible.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Permission {
    /// `list pods`: shows a namespace and its apps. Without this permission, the whole namespace is
    /// hidden.
    Pods,
    /// `get pods/log`: shows container logs.
    Logs,
    /// `list` on a Dapr resource kind: shows the resources of that kind.
    Resources(Kind),
}

/// The cluster-wide and per-namespace permissions of a user.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rights {
    /// Permissions that apply cluster-wide.
    pub everywhere: BTreeSet<Permission>,
    /// Permissions that apply in individual namespaces, by namespace name.
    pub namespaces: BTreeMap<String, BTreeSet<Permission>>,
}

// === impl Permission ===

impl Permission {
    /// Returns every permission that the console checks.
    pub fn all() -> impl Iterator<Item = Self> {
        let kinds = Kind::ALL.into_iter().map(Self::Resources);
        [Self::Pods, Self::Logs].into_iter().chain(kinds)
    }

    /// Returns the verb, API group, resource and subresource for a `SubjectAccessReview`.
    pub const fn attributes(self) -> [&'static str; 4] {
        match self {
            Self::Pods => ["list", "", "pods", ""],
            Self::Logs => ["get", "", "pods", "log"],
            Self::Resources(kind) => {
                let resource = kind.resource_type();
                ["list", resource.group, resource.plural, ""]
            }
        }
    }
}

// === impl Rights ===

impl Rights {
    /// Returns rights that include every permission cluster-wide.
    pub fn all() -> Self {
        Self {
            everywhere: Permission::all().collect(),
            namespaces: BTreeMap::new(),
        }
    }

    /// Returns true if the user can list pods in all namespaces.
    pub(crate) fn is_cluster_wide(&self) -> bool {
        self.everywhere.contains(&Permission::Pods)
    }

    /// Returns a warning that names the user's missing permissions. A warning is returned if the
    /// user cannot see any namespace, or cannot list a resource kind in a visible namespace.
    pub fn missing(&self) -> Option<String> {
        let named = self.namespaces.keys().map(String::as_str);
        // The empty name is not a valid namespace. It represents all namespaces that have no entry.
        let visible: Vec<_> = named
            .chain([""])
            .filter(|namespace| self.allow(Permission::Pods, namespace))
            .collect();
        if visible.is_empty() {
            return Some(
                "You do not have permission to list pods in any namespace, so there is nothing to \
                 display. Ask your cluster administrator for access."
                    .to_owned(),
            );
        }
        let lacks = |kind: &Kind| {
            visible
                .iter()
                .any(|namespace| !self.allow(Permission::Resources(*kind), namespace))
        };
        let kinds = Kind::ALL.into_iter().filter(lacks);
        let kinds = kinds.map(|kind| kind.resource_type().plural);
        let kinds = kinds.collect::<Vec<_>>().join(", ");
        (!kinds.is_empty()).then(|| {
            format!(
                "Some resources and findings may be missing. You do not have permission to list \
             {kinds} in API group dapr.io."
            )
        })
    }

    /// Returns true if the user has `permission` in `namespace` and can also list pods there.
    pub(crate) fn allow(&self, permission: Permission, namespace: &str) -> bool {
        let has = |permission| {
            let here = self.namespaces.get(namespace);
            self.everywhere.contains(&permission)
                || here.is_some_and(|here| here.contains(&permission))
        };
        has(Permission::Pods) && has(permission)
    }
}
