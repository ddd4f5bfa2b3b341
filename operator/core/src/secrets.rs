//! Finds the secret references in a resource and resolves them to values.
//!
//! Sidecars expect secret values as base64-encoded JSON strings, except in Configurations. In a
//! Configuration, secret values are plain text (Dapr: `pkg/operator/api`).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use serde_json::Value;
use trilby_diagnostics::lint::is_encryption_key;
use trilby_model::{Kind, shared::TOKEN};

use crate::guards::is_guard;
use crate::tokens::is_empty_token;

/// Maximum total size of the secret values in one object, in MiB. gRPC clients reject larger
/// messages by default.
const MAX_MIB: usize = 4;

/// Parts of the lowercase names of the Component settings for encryption, TLS and authentication.
/// Many components turn the feature off if such a setting is empty.
const SECURITY_SETTINGS: &str = "accesskey accountkey apikey auth capath cert clientkey \
    connectionstring credential encrypt jwt masterkey passw privatekey private_key sasl secret secure \
    seedkey ssl tls token";

/// The data of a Kubernetes Secret. Clones share the data.
#[derive(Clone, Default, Eq)]
pub struct Secret {
    data: Arc<BTreeMap<String, Vec<u8>>>,
    /// The UID of the Secret, which sidecars do not know.
    uid: Arc<str>,
    written: Option<Timestamp>,
    has_empty_token: bool,
}

/// Error for a secret reference that cannot be resolved. The message never contains secret values.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("{0}")]
pub struct Unresolved(String);

// === impl Secret ===

impl Secret {
    /// Creates a secret from its data.
    pub fn new(data: BTreeMap<String, Vec<u8>>) -> Self {
        Self {
            has_empty_token: data.get(TOKEN).is_some_and(|token| is_empty_token(token)),
            data: data.into(),
            uid: Arc::default(),
            written: None,
        }
    }

    /// Sets the UID, which keeps an app from guessing a value from its checksum.
    #[must_use]
    pub fn with_uid(self, uid: &str) -> Self {
        Self {
            uid: uid.into(),
            ..self
        }
    }

    /// Sets the time of the last write, according to the API server.
    #[must_use]
    pub fn written_at(self, written: Option<Timestamp>) -> Self {
        Self { written, ..self }
    }

    /// Returns the time of the last write, if it is known.
    pub fn written(&self) -> Option<Timestamp> {
        self.written
    }

    /// Returns true if the key `token` exists and is empty. The result also holds for a secret
    /// whose values are not cached.
    pub fn has_empty_token(&self) -> bool {
        self.has_empty_token
    }

    /// Returns the keys of the secret.
    pub fn keys(&self) -> impl Iterator<Item = &str> {
        self.data.keys().map(String::as_str)
    }

    /// Returns the value of a key.
    pub(crate) fn get(&self, key: &str) -> Option<&[u8]> {
        self.data.get(key).map(Vec::as_slice)
    }

    /// Returns a secret with the same keys and empty values.
    pub(crate) fn without_values(&self) -> Self {
        let keys = self.data.keys().map(|key| (key.clone(), Vec::new()));
        Self {
            data: Arc::new(keys.collect()),
            has_empty_token: self.has_empty_token,
            ..Self::default()
        }
    }
}

/// Ignores the time of the last write, because a change of labels is no change of the secret.
impl PartialEq for Secret {
    fn eq(&self, other: &Self) -> bool {
        self.data == other.data
            && self.uid == other.uid
            && self.has_empty_token == other.has_empty_token
    }
}

/// Prints only the keys, never the values.
impl fmt::Debug for Secret {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_set().entries(self.data.keys()).finish()
    }
}

/// Returns the names of the Kubernetes Secrets that an object references, sorted and without
/// duplicates.
pub fn referenced(kind: Kind, object: &Value) -> Box<[Box<str>]> {
    let keys = referenced_keys(kind, object).into_iter();
    let names: BTreeSet<&str> = keys.map(|(name, _)| name).collect();
    names.into_iter().map(Box::from).collect()
}

/// Returns the Secret name and the key of each reference to a Kubernetes Secret.
pub fn referenced_keys(kind: Kind, object: &Value) -> BTreeSet<(&str, &str)> {
    let slots = slots(kind, object).into_iter();
    slots
        .map(|(_, reference)| reference)
        .chain(client_secret(kind, object))
        .map(|reference| (reference.secret, reference.key()))
        .collect()
}

/// Returns the Secret name and the key of each reference without which daprd would run unprotected.
pub fn required_keys(kind: Kind, object: &Value) -> BTreeSet<(&str, &str)> {
    let slots = slots(kind, object).into_iter();
    slots
        .filter(|(path, _)| is_required(kind, object, path))
        .map(|(_, reference)| (reference.secret, reference.key()))
        .collect()
}

/// Returns true if the entry at `path` protects data or a connection. A header that is kept in a
/// Secret counts as a credential.
fn is_required(kind: Kind, object: &Value, path: &str) -> bool {
    if kind != Kind::Component {
        return matches!(kind, Kind::HttpEndpoint | Kind::McpServer);
    }
    let name = object
        .pointer(path)
        .and_then(|entry| entry["name"].as_str());
    let name = name.unwrap_or_default().to_lowercase();
    is_guard(&object["spec"]) || SECURITY_SETTINGS.split(' ').any(|part| name.contains(part))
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
    let has_references = Reference::of(&auth["oauth2"]).is_some()
        || lists.iter().any(|list| !entries(object, list).is_empty());
    if has_references && !in_kubernetes(auth) {
        auth["secretStore"].as_str()
    } else {
        None
    }
}

/// Fills in the value of each reference to a Kubernetes Secret. The references stay in the object.
///
/// # Errors
///
/// Returns an error if a Secret or a [required key](required_keys) is missing, or if the values
/// exceed 4 MiB in total. For a Configuration, each reference must also specify a key that
/// exists and holds valid UTF-8.
pub fn resolve(
    kind: Kind,
    object: &mut Value,
    secrets: &BTreeMap<Box<str>, Secret>,
) -> Result<(), Unresolved> {
    let mut values = Vec::new();
    let mut bytes = 0;
    for (path, reference) in slots(kind, object) {
        let value = value(kind, reference, reference.find(secrets)?)?;
        if value.is_none() && is_required(kind, object, &path) {
            return Err(Unresolved(reference.missing_key()));
        }
        // daprd exits on an empty encryption key, even if it is already running.
        let is_empty = value.as_ref().is_some_and(|value| value == "");
        if is_empty && object.pointer(&path).is_some_and(is_encryption_key) {
            let secret = reference.secret;
            return Err(Unresolved(format!(
                "the encryption key in Secret {secret:?} is empty"
            )));
        }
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
    if let Some(reference) = client_secret(kind, object) {
        let secret = reference.find(secrets)?;
        let value = secret.get(reference.key());
        add_checksum(object, &secret.uid, value);
    }
    Ok(())
}

/// Returns the reference to the OAuth 2.0 client secret of an `MCPServer`, if it is in a Kubernetes
/// Secret. daprd reads this value itself, with the permissions of its pod.
fn client_secret(kind: Kind, object: &Value) -> Option<Reference<'_>> {
    let (auth, _) = lists(kind, object);
    Reference::of(&auth["oauth2"]).filter(|_| in_kubernetes(auth))
}

/// Adds a 32-bit checksum of the client secret to the catalog tags of an `MCPServer`.
///
/// daprd reads the client secret again only if the spec changes (Dapr: `pkg/runtime/hotreload`). It
/// makes no other use of the catalog.
fn add_checksum(server: &mut Value, uid: &str, client_secret: Option<&[u8]>) {
    let mut hasher = DefaultHasher::new();
    (uid, client_secret).hash(&mut hasher);
    let tag = format!("trilby.dev/client-secret={:08x}", hasher.finish() >> 32);
    let catalog = &mut server["spec"]["catalog"];
    if catalog.is_null() || catalog.is_object() {
        let mut tags = catalog["tags"].as_array().cloned().unwrap_or_default();
        tags.push(tag.into());
        catalog["tags"] = tags.into();
    }
}

/// Returns the resolved value for a reference, or `None` if the Secret lacks the key.
fn value(
    kind: Kind,
    reference: Reference<'_>,
    secret: &Secret,
) -> Result<Option<Value>, Unresolved> {
    let bytes = secret.get(reference.key());
    match (kind, bytes) {
        (Kind::Configuration, _) => text(reference, bytes).map(Some),
        (_, bytes) => Ok(bytes.map(|bytes| STANDARD.encode(bytes).into())),
    }
}

/// Resolves a reference in a Configuration to plain text. The key is required and must exist.
fn text(reference: Reference<'_>, bytes: Option<&[u8]>) -> Result<Value, Unresolved> {
    let secret = reference.secret;
    let text = match (reference.key, bytes) {
        (None, _) => Err(format!("the reference to Secret {secret:?} names no key")),
        (Some(_), None) => Err(reference.missing_key()),
        (Some(key), Some(bytes)) => String::from_utf8(bytes.to_vec())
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

impl<'a> Reference<'a> {
    /// Parses the field `secretKeyRef` of `entry`.
    fn of(entry: &'a Value) -> Option<Self> {
        let text = |field: &str| {
            let text = entry["secretKeyRef"][field].as_str();
            text.filter(|text| !text.is_empty())
        };
        Some(Self {
            secret: text("name")?,
            key: text("key"),
        })
    }

    fn key(self) -> &'a str {
        self.key.unwrap_or(self.secret)
    }

    fn missing_key(self) -> String {
        format!("Secret {:?} has no key {:?}", self.secret, self.key())
    }

    fn find(self, secrets: &BTreeMap<Box<str>, Secret>) -> Result<&Secret, Unresolved> {
        let missing = || Unresolved(format!("Secret {:?} not found", self.secret));
        secrets.get(self.secret).ok_or_else(missing)
    }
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
    let references = entries
        .into_iter()
        .filter_map(|(key, entry)| Some((format!("{path}/{key}"), Reference::of(entry)?)));
    references.collect()
}

fn in_kubernetes(auth: &Value) -> bool {
    matches!(auth["secretStore"].as_str(), None | Some("" | "kubernetes"))
}

#[cfg(test)]
mod tests;
