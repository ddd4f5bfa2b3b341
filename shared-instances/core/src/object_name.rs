//! The key that uniquely identifies a watched object.

use serde_json::Value;

use super::observed::ObjectKey;
use super::source::WatchedKind;

/// Identifies a watched object by kind, namespace and name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ObjectName {
    pub(super) watched: WatchedKind,
    pub(super) namespace: Box<str>,
    pub(super) name: Box<str>,
}

// === impl ObjectName ===

impl ObjectName {
    pub(super) fn new(watched: WatchedKind, namespace: &str, name: &str) -> Self {
        Self {
            watched,
            namespace: namespace.into(),
            name: name.into(),
        }
    }

    pub(super) fn of(watched: WatchedKind, object: &Value) -> Option<Self> {
        let metadata = &object["metadata"];
        let namespace = metadata["namespace"].as_str().unwrap_or_default();
        Some(Self::new(watched, namespace, metadata["name"].as_str()?))
    }

    pub(super) fn object_key(&self) -> Option<ObjectKey> {
        match self.watched {
            WatchedKind::Objects(kind) => Some(ObjectKey {
                kind,
                name: self.name.clone(),
            }),
            _ => None,
        }
    }
}
