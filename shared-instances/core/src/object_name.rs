//! What tells one watched object from all others.

use serde_json::Value;

use super::observed::ObjectKey;
use super::source::Source;

/// One object of all that are watched.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ObjectName {
    pub(super) source: Source,
    pub(super) namespace: Box<str>,
    pub(super) name: Box<str>,
}

// === impl ObjectName ===

impl ObjectName {
    pub(super) fn new(source: Source, namespace: &str, name: &str) -> Self {
        Self {
            source,
            namespace: namespace.into(),
            name: name.into(),
        }
    }

    pub(super) fn of(source: Source, object: &Value) -> Option<Self> {
        let metadata = &object["metadata"];
        let namespace = metadata["namespace"].as_str().unwrap_or_default();
        Some(Self::new(source, namespace, metadata["name"].as_str()?))
    }

    pub(super) fn object_key(&self) -> Option<ObjectKey> {
        match self.source {
            Source::Objects(kind) => Some(ObjectKey {
                kind,
                name: self.name.clone(),
            }),
            _ => None,
        }
    }
}
