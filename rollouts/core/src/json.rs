//! Reads the fields of untrusted JSON objects. A field of the wrong type counts as absent.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::Deserialize;
use serde_json::Value;
use smol_str::SmolStr;
use trilby_model::rollout::revision;

/// Reads a string. A string that is too long to be valid is replaced by its hash, so that a tenant
/// cannot fill the controller's memory or its status.
pub(crate) fn text(value: &Value) -> Option<SmolStr> {
    const MAX_BYTES: usize = 512;
    let text = value.as_str()?;
    Some(if text.len() > MAX_BYTES {
        revision(text).into()
    } else {
        text.into()
    })
}

pub(crate) fn time(value: &Value) -> Option<Timestamp> {
    value.as_str()?.parse().ok()
}

pub(crate) fn count(value: &Value) -> u32 {
    let number = value.as_u64().unwrap_or_default();
    number.try_into().unwrap_or(u32::MAX)
}

pub(crate) fn items(value: &Value) -> impl Iterator<Item = &Value> + Clone {
    value.as_array().into_iter().flatten()
}

pub(crate) fn string_map(value: &Value) -> BTreeMap<String, String> {
    BTreeMap::deserialize(value).unwrap_or_default()
}

/// Returns a hash of PEM-encoded trust anchors.
pub(crate) fn anchors_hash(pem: &Value) -> Option<SmolStr> {
    Some(revision(pem.as_str()?.trim()).into())
}

/// Returns the owner reference of an object's controller.
pub(crate) fn controller(metadata: &Value) -> Option<&Value> {
    items(&metadata["ownerReferences"]).find(|owner| owner["controller"] == true)
}
