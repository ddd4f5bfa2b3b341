//! The desired state of one Kubernetes object.

use serde::Serialize;
use serde_json::Value;

use crate::kind::{LocalObjectKey, ObjectKind};

/// The desired state of a Kubernetes object, for server-side apply.
#[derive(Clone, Debug, PartialEq)]
pub struct DesiredObject {
    /// Kind and name of the object.
    pub key: LocalObjectKey,
    /// The complete object as JSON.
    pub body: Value,
}

/// Serializes an object of the given kind.
pub(super) fn desired(
    kind: ObjectKind,
    object: &impl Serialize,
) -> Result<DesiredObject, serde_json::Error> {
    let body = serde_json::to_value(object)?;
    let name = body["metadata"]["name"].as_str().unwrap_or_default();
    Ok(DesiredObject {
        key: LocalObjectKey::new(kind, name),
        body,
    })
}
