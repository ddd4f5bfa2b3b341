//! Which object something is about.

use std::fmt;

use serde::Serialize;
use serde_json::Value;
use smol_str::SmolStr;

/// Kind, namespace and name of an object.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize)]
pub struct ObjectKey {
    /// Its kind, such as `Deployment`.
    pub kind: SmolStr,
    /// Its namespace; empty if it is in none.
    #[serde(skip_serializing_if = "str::is_empty")]
    pub namespace: SmolStr,
    /// Its name.
    pub name: SmolStr,
}

impl fmt::Display for ObjectKey {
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

impl ObjectKey {
    /// From its parts.
    pub fn new(kind: &str, namespace: &str, name: &str) -> Self {
        Self {
            kind: kind.into(),
            namespace: namespace.into(),
            name: name.into(),
        }
    }

    /// That of a namespace.
    pub fn of_namespace(name: &str) -> Self {
        Self::new("Namespace", "", name)
    }

    /// That of an object, which need not say its kind.
    pub fn of(kind: &str, object: &Value) -> Self {
        let text = |field: &str| object["metadata"][field].as_str().unwrap_or_default();
        Self::new(kind, text("namespace"), text("name"))
    }

    /// The command that has its pods made anew.
    pub fn restart(&self) -> String {
        match &*self.kind {
            "Deployment" | "StatefulSet" | "DaemonSet" => self.kubectl("rollout restart"),
            _ => format!("{}, and create it again", self.kubectl("delete")),
        }
    }

    /// The `kubectl` command that does something to it, such as `rollout restart`.
    pub fn kubectl(&self, verb: &str) -> String {
        let (kind, name) = (self.kind.to_lowercase(), &self.name);
        match &*self.namespace {
            "" => format!("kubectl {verb} {kind}/{name}"),
            namespace => format!("kubectl -n {namespace} {verb} {kind}/{name}"),
        }
    }
}
