//! Secret references, and what they become once the secrets are known.
//!
//! Sidecars expect the bytes of a secret as a JSON string of their base64, except in
//! Configurations, which they use as they are (Dapr: `pkg/operator/api`).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use trilby_model::Kind;

/// What the values of an object may take: no gRPC client accepts a larger message unless it is told to.
const MAX_MIB: usize = 4;

/// The content of a Kubernetes Secret. Clones share it.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Secret(Arc<BTreeMap<String, Vec<u8>>>);

/// Why a reference cannot be resolved. Never says what a secret holds.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("{0}")]
pub struct Unresolved(String);

// === impl Secret ===

impl Secret {
    /// A secret with this content.
    pub fn new(data: BTreeMap<String, Vec<u8>>) -> Self {
        Self(data.into())
    }

    /// Its keys.
    pub fn keys(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }
}

/// Says its keys and no values.
impl fmt::Debug for Secret {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_set().entries(self.0.keys()).finish()
    }
}

/// Names of the Kubernetes Secrets that an object refers to, each once.
pub fn referenced(kind: Kind, object: &Value) -> Box<[Box<str>]> {
    let slots = slots(kind, object);
    let names: BTreeSet<&str> = slots.iter().map(|(_, it)| it.secret).collect();
    names.into_iter().map(Box::from).collect()
}

/// What an object refers to and `has` does not know, by secret and key: the first.
pub fn lacking(
    kind: Kind,
    object: &Value,
    has: impl Fn(&str, &str) -> bool,
) -> Option<(String, String)> {
    let slots = slots(kind, object).into_iter();
    let named = slots.map(|(_, it)| (it.secret, it.key.unwrap_or(it.secret)));
    let first = named.filter(|(secret, key)| !has(secret, key)).min()?;
    Some((first.0.to_owned(), first.1.to_owned()))
}

/// The secret store that an object names for its references, if it has some and the store is not
/// that of Kubernetes.
pub fn foreign_store(kind: Kind, object: &Value) -> Option<&str> {
    let (auth, lists) = lists(kind, object);
    let is_foreign = !in_kubernetes(auth) && lists.iter().any(|it| !entries(object, it).is_empty());
    auth["secretStore"].as_str().filter(|_| is_foreign)
}

/// Fills in the values that an object takes from Kubernetes Secrets. The references stay.
///
/// # Errors
///
/// If a secret is missing, or the values take more than 4 MiB; for a Configuration also if a key is missing.
pub fn resolve(
    kind: Kind,
    object: &mut Value,
    secrets: &BTreeMap<Box<str>, Secret>,
) -> Result<(), Unresolved> {
    let (mut values, mut bytes) = (Vec::new(), 0);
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

/// The new value of a slot; none if it stays as it is.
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

/// A Configuration is used as it is: nothing is assumed where a key is missing.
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

/// A key of a secret. Without one, the name of the secret stands for it.
#[derive(Clone, Copy)]
struct Reference<'a> {
    secret: &'a str,
    key: Option<&'a str>,
}

/// What takes its value from a Kubernetes Secret, by path, in the order in which it is resolved.
/// None if the sidecar resolves references itself, from another store.
fn slots(kind: Kind, object: &Value) -> Vec<(String, Reference<'_>)> {
    let (auth, lists) = lists(kind, object);
    let lists = lists.iter().filter(|_| in_kubernetes(auth));
    lists.flat_map(|list| entries(object, list)).collect()
}

/// Where an object names its secret store, and the paths of what may refer to secrets. Of an
/// `MCPServer` the first transport that is set counts.
fn lists(kind: Kind, object: &Value) -> (&Value, &'static [&'static str]) {
    let endpoint = &object["spec"]["endpoint"];
    match kind {
        Kind::Component => (&object["auth"], &["/spec/metadata"]),
        Kind::HttpEndpoint => (&object["auth"], &["/spec/headers", "/spec/clientTLS"]),
        Kind::Configuration => (&Value::Null, &["/spec/tracing/otel/headers"]),
        Kind::McpServer => match ["streamableHTTP", "sse", "stdio"].map(|it| &endpoint[it]) {
            [http, ..] if http.is_object() => {
                (&http["auth"], &["/spec/endpoint/streamableHTTP/headers"])
            }
            [_, sse, _] if sse.is_object() => (&sse["auth"], &["/spec/endpoint/sse/headers"]),
            [.., stdio] => (&stdio["auth"], &["/spec/endpoint/stdio/env"]),
        },
        _ => (&Value::Null, &[]),
    }
}

/// The entries of a list or map that refer to a secret, by path.
fn entries<'a>(object: &'a Value, path: &str) -> Vec<(String, Reference<'a>)> {
    let entries: Vec<(String, &Value)> = match object.pointer(path) {
        Some(Value::Array(list)) => (0..list.len()).map(|at| at.to_string()).zip(list).collect(),
        Some(Value::Object(map)) => map.iter().map(|(key, it)| (key.clone(), it)).collect(),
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
