//! Collects the operations of a JSON Patch and limits their total size.

use json_patch::{AddOperation, PatchOperation, jsonptr::PointerBuf};
use k8s_openapi::api::core::v1::Volume;
use serde::{Serialize, ser::Error};
use serde_json::Value;

use crate::volumes::Volumes;

/// Maximum estimated memory for all values in a patch, in bytes. Without this limit, a patch could
/// grow very large by copying a long annotation value into many containers.
const MAX_BYTES: usize = 4 << 20;
/// Estimated memory overhead of one JSON object field, in bytes.
const FIELD_BYTES: usize = 256;

/// A list of JSON Patch `add` operations under construction.
#[derive(Debug, Default)]
pub(crate) struct Operations {
    pub(crate) list: Vec<PatchOperation>,
    bytes: usize,
}

// === impl Operations ===

impl Operations {
    pub(crate) fn add(
        &mut self,
        path: &[&str],
        value: impl Serialize,
    ) -> Result<(), serde_json::Error> {
        let path = PointerBuf::from_tokens(path.iter().copied());
        let value = serde_json::to_value(value)?;
        self.bytes += size(&value);
        if self.bytes > MAX_BYTES {
            return Err(Error::custom(
                "the patch would be too large; shorten the pod's dapr.io annotations, or reduce \
                 the number of containers",
            ));
        }
        self.list
            .push(PatchOperation::Add(AddOperation { path, value }));
        Ok(())
    }

    pub(crate) fn extend(&mut self, additions: impl Iterator<Item = (PointerBuf, Value)>) {
        let add = |(path, value)| PatchOperation::Add(AddOperation { path, value });
        self.list.extend(additions.map(add));
    }

    /// Adds the `desired` volumes that the pod does not have yet. Creates `spec.volumes` if the pod
    /// has no volumes.
    pub(crate) fn add_volumes(
        &mut self,
        volumes: &mut Volumes,
        desired: Vec<Volume>,
    ) -> Result<(), serde_json::Error> {
        let first = volumes.is_empty();
        let new: Vec<_> = desired
            .into_iter()
            .filter_map(|volume| volumes.claim(volume))
            .collect();
        if first && !new.is_empty() {
            return self.add(&["spec", "volumes"], new);
        }
        new.iter()
            .try_for_each(|volume| self.add(&["spec", "volumes", "-"], volume))
    }
}

fn size(value: &Value) -> usize {
    match value {
        Value::String(text) => text.len(),
        Value::Array(items) => items.iter().map(size).sum(),
        Value::Object(fields) => fields.values().map(|field| FIELD_BYTES + size(field)).sum(),
        _ => 0,
    }
}
