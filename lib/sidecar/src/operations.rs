//! The operations of a patch, as they are put together.

use json_patch::{AddOperation, PatchOperation, jsonptr::PointerBuf};
use k8s_openapi::api::core::v1::Volume;
use serde::{Serialize, ser::Error};
use serde_json::Value;

use crate::volumes::Volumes;

/// The memory that additions may take: a long value may be repeated for each of many containers.
const MAX_BYTES: usize = 4 << 20;
/// About what a field takes beside its text.
const FIELD_BYTES: usize = 256;

/// Additions in the making.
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
        let (path, value) = (
            PointerBuf::from_tokens(path.iter().copied()),
            serde_json::to_value(value)?,
        );
        self.bytes += size(&value);
        if self.bytes > MAX_BYTES {
            return Err(Error::custom(
                "it would become too large; shorten its dapr.io annotations, or give it fewer containers",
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

    /// Adds those `wanted` that the pod lacks; the first ones of a pod make the list.
    pub(crate) fn add_volumes(
        &mut self,
        volumes: &mut Volumes,
        wanted: Vec<Volume>,
    ) -> Result<(), serde_json::Error> {
        let first = volumes.is_empty();
        let new: Vec<_> = wanted
            .into_iter()
            .filter_map(|one| volumes.claim(one))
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
        Value::Object(fields) => fields.values().map(|it| FIELD_BYTES + size(it)).sum(),
        _ => 0,
    }
}
