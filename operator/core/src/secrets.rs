//! Finds the secret references in a resource and resolves them to values.
//!
//! Sidecars expect secret values as base64-encoded JSON strings, except in Configurations. In a
//! Configuration, secret values are plain text (Dapr: `pkg/operator/api`).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use trilby_model::Kind;

/// Maximum total size of the secret values in one object, in MiB. gRPC clients reject larger
/// messages by default.
const MAX_MIB: usize = 4;

/// The data of a Kubernetes Secret. Clones share the data.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Secret(Arc<BTreeMap<String, Vec<u8>>>);

/// Error for a secret reference that cannot be resolved. The message never contains secret values.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("{0}")]
pub struct Unresolved(String);

// === impl Secret ===

impl Secret {
    /// Creates a secret from its data.
    pub fn new(data: BTreeMap<String, Vec<u8>>) -> Self {
        Self(data.into())
    }

    /// Returns the keys of the secret.
    pub fn keys(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    /// Returns a secret with the same keys and empty values.
    pub(crate) fn without_values(&self) -> Self {
        Self::new(self.0.keys().map(|key| (key.clone(), Vec::new())).collect())
    }
}

/// Prints only the keys, never the values.
impl fmt::Debug for Secret {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_set().entries(self.0.keys()).finish()
    }
}

/// Returns the names of the Kubernetes Secrets that an object references, sorted and without
/// duplicates.
pub fn referenced(kind: Kind, object: &Value) -> Box<[Box<str>]> {
    let slots = slots(kind, object);
    let names: BTreeSet<&str> = slots
        .iter()
        .map(|(_, reference)| reference.secret)
        .collect();
    names.into_iter().map(Box::from).collect()
}

/// Returns the Secret name and the key of each reference to a Kubernetes Secret.
pub fn referenced_keys(kind: Kind, object: &Value) -> BTreeSet<(&str, &str)> {
    let slots = slots(kind, object).into_iter();
    slots
        .map(|(_, reference)| (reference.secret, reference.key.unwrap_or(reference.secret)))
        .collect()
}

/// Finds the first secret reference for which `has` returns false, and returns its Secret name and
/// key. References are checked in sorted order.
pub fn first_missing_key(
    kind: Kind,
    object: &Value,
    has: impl Fn(&str, &str) -> bool,
) -> Option<(String, String)> {
    let mut keys = referenced_keys(kind, object).into_iter();
    let first = keys.find(|(secret, key)| !has(secret, key))?;
    Some((first.0.to_owned(), first.1.to_owned()))
}

/// Returns the name of the secret store that the object uses. Returns `None` if the object has no
/// secret references or uses the Kubernetes secret store.
pub fn foreign_store(kind: Kind, object: &Value) -> Option<&str> {
    let (auth, lists) = lists(kind, object);
    let is_foreign =
        !in_kubernetes(auth) && lists.iter().any(|list| !entries(object, list).is_empty());
    if is_foreign {
        auth["secretStore"].as_str()
    } else {
        None
    }
}

/// Fills in the value of each reference to a Kubernetes Secret. The references stay in the object.
///
/// # Errors
///
/// Returns an error if a Secret is missing or the values exceed 4 MiB in total. For a
/// Configuration, each reference must also specify a key that exists and holds valid UTF-8.
pub fn resolve(
    kind: Kind,
    object: &mut Value,
    secrets: &BTreeMap<Box<str>, Secret>,
) -> Result<(), Unresolved> {
    let mut values = Vec::new();
    let mut bytes = 0;
    for (path, reference) in slots(kind, object) {
        let secret = secrets.get(reference.secret);
        let missing = || Unresolved(format!("Secret {:?} not found", reference.secret));
        let secret = secret.ok_or_else(missing)?;
        let value = value(kind, reference, secret)?;
        bytes += value.as_ref().and_then(Value::as_str).map_or(0, str::len);
        if bytes > MAX_MIB << 20 {
            return Err(Unresolved(format!("its secrets exceed {MAX_MIB} MiB")));
        }
        values.extend(value.map(|value| (path, value)));
    }
    for (path, value) in values {
        if let Some(slot) = object.pointer_mut(&path) {
            slot["value"] = value;
        }
    }
    Ok(())
}

/// Returns the resolved value for a reference, or `None` if the existing value must be kept.
fn value(
    kind: Kind,
    reference: Reference<'_>,
    secret: &Secret,
) -> Result<Option<Value>, Unresolved> {
    let bytes = secret.0.get(reference.key.unwrap_or(reference.secret));
    match (kind, bytes) {
        (Kind::Configuration, _) => text(reference, bytes).map(Some),
        (_, Some(bytes)) => Ok(Some(STANDARD.encode(bytes).into())),
        (Kind::Component, None) => Ok(None),
        (_, None) => Ok(Some(Value::Null)),
    }
}

/// Resolves a reference in a Configuration to plain text. The key is required and must exist.
fn text(reference: Reference<'_>, bytes: Option<&Vec<u8>>) -> Result<Value, Unresolved> {
    let secret = reference.secret;
    let text = match (reference.key, bytes) {
        (None, _) => Err(format!("the reference to Secret {secret:?} names no key")),
        (Some(key), None) => Err(format!("Secret {secret:?} has no key {key:?}")),
        (Some(key), Some(bytes)) => String::from_utf8(bytes.clone())
            .map_err(|_| format!("key {key:?} of Secret {secret:?} is not text")),
    };
    text.map(Value::String).map_err(Unresolved)
}

/// A reference to a key of a Secret. The key defaults to the name of the Secret.
#[derive(Clone, Copy)]
struct Reference<'a> {
    secret: &'a str,
    key: Option<&'a str>,
}

/// Finds the entries that take their value from a Kubernetes Secret. Returns the JSON pointer and
/// the secret reference of each entry, in resolution order. The list is empty if the object uses
/// another secret store, because the sidecar then resolves the references itself.
fn slots(kind: Kind, object: &Value) -> Vec<(String, Reference<'_>)> {
    let (auth, lists) = lists(kind, object);
    if !in_kubernetes(auth) {
        return Vec::new();
    }
    lists
        .iter()
        .flat_map(|list| entries(object, list))
        .collect()
}

/// Returns the object's `auth` section and the JSON pointers of the collections that may contain
/// secret references. The `auth` section names the secret store. For an `MCPServer`, only the first
/// configured transport is used.
fn lists(kind: Kind, object: &Value) -> (&Value, &'static [&'static str]) {
    let endpoint = &object["spec"]["endpoint"];
    match kind {
        Kind::Component => (&object["auth"], &["/spec/metadata"]),
        Kind::HttpEndpoint => (&object["auth"], &["/spec/headers", "/spec/clientTLS"]),
        Kind::Configuration => (&Value::Null, &["/spec/tracing/otel/headers"]),
        Kind::McpServer => {
            match ["streamableHTTP", "sse", "stdio"].map(|transport| &endpoint[transport]) {
                [http, ..] if http.is_object() => {
                    (&http["auth"], &["/spec/endpoint/streamableHTTP/headers"])
                }
                [_, sse, _] if sse.is_object() => (&sse["auth"], &["/spec/endpoint/sse/headers"]),
                [.., stdio] => (&stdio["auth"], &["/spec/endpoint/stdio/env"]),
            }
        }
        _ => (&Value::Null, &[]),
    }
}

/// Finds the entries that reference a secret in the list or map at `path`. Returns the JSON pointer
/// and the secret reference of each entry.
fn entries<'a>(object: &'a Value, path: &str) -> Vec<(String, Reference<'a>)> {
    let entries: Vec<(String, &Value)> = match object.pointer(path) {
        Some(Value::Array(list)) => (0..list.len()).map(|at| at.to_string()).zip(list).collect(),
        Some(Value::Object(map)) => map
            .iter()
            .map(|(key, entry)| (key.clone(), entry))
            .collect(),
        _ => Vec::new(),
    };
    let text = |value: &'a Value| value.as_str().filter(|text| !text.is_empty());
    let references = entries.into_iter().filter_map(|(key, entry)| {
        let reference = &entry["secretKeyRef"];
        let reference = Reference {
            secret: text(&reference["name"])?,
            key: text(&reference["key"]),
        };
        Some((format!("{path}/{key}"), reference))
    });
    references.collect()
}

fn in_kubernetes(auth: &Value) -> bool {
    matches!(auth["secretStore"].as_str(), None | Some("" | "kubernetes"))
}

#[cfg(test)]
mod tests;
