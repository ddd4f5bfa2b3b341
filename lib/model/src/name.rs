//! The names that identify Kubernetes objects and apps.

use std::fmt;

use serde::Serialize;
use serde_json::Value;
use smol_str::SmolStr;

/// A namespace and a name. It identifies an object whose kind is known, or an app.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct NamespacedName {
    /// The namespace.
    pub namespace: SmolStr,
    /// The name of the object, or the app ID.
    pub name: SmolStr,
}

// === impl NamespacedName ===

impl NamespacedName {
    /// Creates a name.
    pub fn new(namespace: &str, name: &str) -> Self {
        Self {
            namespace: namespace.into(),
            name: name.into(),
        }
    }
}

impl fmt::Display for NamespacedName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

/// The kind, namespace and name of a Kubernetes object. `K` is an enum if only a few kinds occur.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize)]
pub struct ObjectKey<K = SmolStr> {
    /// The object's kind, such as `Deployment`.
    pub kind: K,
    /// The object's namespace. Empty for a cluster-scoped object.
    #[serde(skip_serializing_if = "str::is_empty")]
    pub namespace: SmolStr,
    /// The object's name.
    pub name: SmolStr,
}

impl<K: fmt::Display> fmt::Display for ObjectKey<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            kind,
            namespace,
            name,
        } = self;
        match &**namespace {
            "" => write!(f, "{kind} {name}"),
            _ => write!(f, "{kind} {namespace}/{name}"),
        }
    }
}

// === impl ObjectKey ===

impl<K> ObjectKey<K> {
    /// Creates a key whose kind has the type `K`.
    pub fn typed(kind: K, namespace: &str, name: &str) -> Self {
        Self {
            kind,
            namespace: namespace.into(),
            name: name.into(),
        }
    }
}

impl ObjectKey {
    /// Creates a key. `namespace` is empty for a cluster-scoped object.
    pub fn new(kind: &str, namespace: &str, name: &str) -> Self {
        Self::typed(kind.into(), namespace, name)
    }

    /// Returns the key of a Namespace object.
    pub fn of_namespace(name: &str) -> Self {
        Self::new("Namespace", "", name)
    }

    /// Returns the key of a JSON object. `kind` is passed separately, because the object may have
    /// no `kind` field.
    pub fn of(kind: &str, object: &Value) -> Self {
        let text = |field: &str| object["metadata"][field].as_str().unwrap_or_default();
        Self::new(kind, text("namespace"), text("name"))
    }

    /// Returns the command that recreates the object's pods.
    pub fn restart(&self) -> String {
        match &*self.kind {
            "Deployment" | "StatefulSet" | "DaemonSet" => self.kubectl("rollout restart"),
            _ => format!("{}, and create it again", self.kubectl("delete")),
        }
    }

    /// Returns a `kubectl` command for the object. `verb` is the subcommand, such as `rollout
    /// restart`.
    pub fn kubectl(&self, verb: &str) -> String {
        let kind = self.kind.to_lowercase();
        let name = &self.name;
        match &*self.namespace {
            "" => format!("kubectl {verb} {kind}/{name}"),
            namespace => format!("kubectl -n {namespace} {verb} {kind}/{name}"),
        }
    }
}
