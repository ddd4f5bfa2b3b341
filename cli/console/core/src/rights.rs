//! What somebody may see, as Kubernetes' own rights say.

use std::collections::{BTreeMap, BTreeSet};

use trilby_model::Kind;

/// A right that shows something.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Permission {
    /// `list pods`: the namespace with its apps. Without it the namespace does not exist.
    Pods,
    /// `get pods/log`: what they write.
    Logs,
    /// `list` of a kind of Dapr: its resources.
    Resources(Kind),
}

/// What somebody may see, everywhere and in single namespaces.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rights {
    /// In all namespaces, and of the cluster itself.
    pub everywhere: BTreeSet<Permission>,
    /// In some.
    pub namespaces: BTreeMap<String, BTreeSet<Permission>>,
}

// === impl Permission ===

impl Permission {
    /// All of them.
    pub fn all() -> impl Iterator<Item = Self> {
        let kinds = Kind::ALL.into_iter().map(Self::Resources);
        [Self::Pods, Self::Logs].into_iter().chain(kinds)
    }

    /// Verb, group, resource and subresource, as Kubernetes asks for them.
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
    /// Those of somebody who may see whatever was read.
    pub fn all() -> Self {
        Self {
            everywhere: Permission::all().collect(),
            namespaces: BTreeMap::new(),
        }
    }

    /// Whether it is all there is.
    pub(crate) fn is_cluster_wide(&self) -> bool {
        self.everywhere.contains(&Permission::Pods)
    }

    /// Which right is missing for pages to be complete, in the namespaces that may be seen.
    pub fn missing(&self) -> Option<String> {
        let named = self.namespaces.keys().map(String::as_str);
        // No namespace is called so: it stands for all that are not named.
        let seen: Vec<_> = named
            .chain([""])
            .filter(|it| self.allow(Permission::Pods, it))
            .collect();
        if seen.is_empty() {
            return Some("Nothing is shown: you may not list pods in any namespace. Ask for that permission.".to_owned());
        }
        let lacks = |kind: &Kind| {
            seen.iter()
                .any(|it| !self.allow(Permission::Resources(*kind), it))
        };
        let kinds = Kind::ALL.into_iter().filter(lacks);
        let kinds = kinds.map(|it| it.resource_type().plural);
        let kinds = kinds.collect::<Vec<_>>().join(", ");
        (!kinds.is_empty()).then(|| format!("Resources and findings may be missing: you lack permission to list {kinds} of dapr.io."))
    }

    /// Whether something is allowed in a namespace that may be seen.
    pub(crate) fn allow(&self, permission: Permission, namespace: &str) -> bool {
        let has = |permission| {
            let here = self.namespaces.get(namespace);
            self.everywhere.contains(&permission)
                || here.is_some_and(|here| here.contains(&permission))
        };
        has(Permission::Pods) && has(permission)
    }
}
