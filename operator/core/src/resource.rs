//! A Dapr resource as received from the API server: compact JSON plus the few parsed fields that
//! the operator needs.

use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher};

use jiff::Timestamp;
use k8s_openapi::api::core::v1::ObjectReference;
use serde_json::{Map, Value, json};
use trilby_crds::status::{Condition, Status};
use trilby_model::{Kind, ObjectKey, is_in_scope};

use crate::{guards::Protection, secrets};

/// A Dapr resource. Its JSON is forwarded to sidecars as received, so unknown fields are preserved.
#[derive(Clone, PartialEq, Eq)]
pub struct Resource {
    kind: Kind,
    namespace: Box<str>,
    name: Box<str>,
    uid: Box<str>,
    written: Option<Timestamp>,
    /// When this operator first received this version of the resource. `None` until the resource is
    /// stored.
    received: Option<Timestamp>,
    /// When a Secret value of the resource last changed. Set only for the kinds whose changes
    /// restart sidecars.
    rotated: Option<Timestamp>,
    scopes: Box<[Box<str>]>,
    secrets: Box<[Box<str>]>,
    generation: Option<i64>,
    status: Status,
    typed: bool,
    protection: Protection,
    fingerprint: u64,
    json: Box<[u8]>,
}

// === impl Resource ===

impl Resource {
    /// Parses an object from the API server. Returns `None` if it has no name or namespace.
    ///
    /// `managedFields` and `status` are removed from the JSON because sidecars do not need them.
    /// The status is stored separately.
    pub fn new(kind: Kind, mut object: Value) -> Option<Self> {
        let written = written(&object["metadata"]);
        if let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut) {
            metadata.remove("managedFields");
        }
        let status = object
            .as_object_mut()
            .and_then(|fields| serde_json::from_value(fields.remove("status")?).ok());
        let text = |field| Some(Box::from(object["metadata"][field].as_str()?));
        Some(Self {
            kind,
            namespace: text("namespace")?,
            name: text("name")?,
            uid: text("uid").unwrap_or_default(),
            written,
            received: None,
            rotated: None,
            scopes: scopes(kind, &object),
            generation: object["metadata"]["generation"].as_i64(),
            status: status.unwrap_or_default(),
            typed: is_typed(kind, &object),
            protection: Protection::of(kind, &object),
            fingerprint: fingerprint(&object),
            json: object.to_string().into_bytes().into_boxed_slice(),
            secrets: secrets::referenced(kind, &object),
        })
    }

    /// Records `now` as the time at which this operator received the resource. If `known` is the
    /// same version, keeps the time from `known` instead. The same version arrives again after a
    /// relist or a status update.
    #[must_use]
    pub fn received_at(self, now: Timestamp, known: Option<&Self>) -> Self {
        let rotated = known.and_then(|known| known.rotated);
        let version = (&self.uid, self.generation, self.written);
        let known = known.filter(|known| (&known.uid, known.generation, known.written) == version);
        let received = known.and_then(|known| known.received).or(Some(now));
        Self {
            received,
            rotated,
            ..self
        }
    }

    /// Returns the version that the resource has after one of its Secret values changed at `time`.
    #[must_use]
    pub fn rotated_at(&self, time: Timestamp) -> Self {
        Self {
            rotated: self.rotated.max(Some(time)),
            ..self.clone()
        }
    }

    /// Returns the time at which a Secret value changed, unless the resource was written since.
    pub fn rotated(&self) -> Option<Timestamp> {
        self.rotated.filter(|_| self.rotated > self.written)
    }

    /// Returns the kind of the resource.
    pub fn kind(&self) -> Kind {
        self.kind
    }

    /// Returns the kind, namespace and name of the resource.
    pub fn key(&self) -> ObjectKey<Kind> {
        ObjectKey::typed(self.kind(), self.namespace(), self.name())
    }

    /// Returns the namespace of the resource.
    pub fn namespace(&self) -> &str {
        &self.namespace
    }

    /// Returns the name of the resource.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the names of the Kubernetes Secrets that the resource references in its namespace.
    pub fn secrets(&self) -> &[Box<str>] {
        &self.secrets
    }

    /// Returns true if the resource references every Secret key that `earlier` references.
    pub fn keeps_secrets_of(&self, earlier: &Self) -> bool {
        let kind = self.kind();
        self == earlier
            || secrets::referenced_keys(kind, &self.to_value())
                .is_superset(&secrets::referenced_keys(kind, &earlier.to_value()))
    }

    /// Returns the part that the resource has in protecting an app.
    pub fn protection(&self) -> &Protection {
        &self.protection
    }

    /// Returns `metadata.generation`, if the API server set it.
    pub fn generation(&self) -> Option<i64> {
        self.generation
    }

    /// Returns true if the resource references the Kubernetes Secret with this name.
    pub fn references_secret(&self, name: &str) -> bool {
        self.secrets()
            .binary_search_by(|own| (**own).cmp(name))
            .is_ok()
    }

    /// Returns the time of the last write, excluding status updates, with a precision of one
    /// second. A [rotation](crate::rotation) counts as a write. Returns `None` if no time is known.
    pub fn written(&self) -> Option<Timestamp> {
        self.written.max(self.rotated)
    }

    /// Returns the earliest time at which this operator could send this version to a sidecar. The
    /// result is the later of the write time and the time when the operator received the version.
    /// Returns `None` if the write time is unknown. A rotation does not change the result.
    pub fn available_since(&self) -> Option<Timestamp> {
        self.written?;
        self.written.max(self.received)
    }

    /// Returns the time at which this operator first received this version, by its own clock.
    pub fn received(&self) -> Option<Timestamp> {
        self.received
    }

    /// Returns a hash of the fields that configure a sidecar. A resource that is deleted and created
    /// again from the same manifest has the same hash.
    pub(crate) fn fingerprint(&self) -> u64 {
        self.fingerprint
    }

    /// Returns true if sidecars can detect that they already have this version when it is sent
    /// again.
    ///
    /// Returns false for an `HTTPEndpoint` with secrets. For such a resource, daprd compares
    /// decoded secret values with encoded ones, so it always sees a difference (Dapr:
    /// `pkg/runtime/processor`).
    pub fn is_recognized(&self) -> bool {
        self.kind != Kind::HttpEndpoint || self.secrets.is_empty()
    }

    /// Returns the conditions in the resource's status.
    pub fn conditions(&self) -> &[Condition] {
        self.status.conditions.as_deref().unwrap_or_default()
    }

    /// Returns `status.observedGeneration`, if it is set.
    pub(crate) fn observed_generation(&self) -> Option<i64> {
        self.status.observed_generation
    }

    /// Returns the app IDs that the resource is scoped to. An empty list means all apps.
    pub fn scopes(&self) -> &[Box<str>] {
        &self.scopes
    }

    /// Returns true if the resource's scopes include the app, or are empty.
    pub fn is_visible_to(&self, app_id: &str) -> bool {
        is_in_scope(&self.scopes, app_id)
    }

    /// Returns true if `newer` has the same content, ignoring `resourceVersion`. For example, a
    /// status update leaves the content unchanged.
    pub fn is_same_as(&self, newer: &Self) -> bool {
        self.json == newer.json || self.content() == newer.content()
    }

    /// Returns true if this resource was deleted and `newer` was created with the same name. If a
    /// UID is missing, `newer` counts as a replacement if its generation is lower.
    pub fn is_replaced_by(&self, newer: &Self) -> bool {
        if self.uid.is_empty() || newer.uid.is_empty() {
            return newer.generation < self.generation && newer.generation.is_some();
        }
        self.uid != newer.uid
    }

    /// Returns true if `newer` differs only in metadata, so that a sidecar behaves the same with
    /// either version.
    ///
    /// Always returns false for a resource that references Secrets. Users may update the metadata
    /// of such a resource to make sidecars read the Secrets again.
    pub fn is_equivalent_to(&self, newer: &Self) -> bool {
        newer.secrets.is_empty() && body(&self.to_value()) == body(&newer.to_value())
    }

    fn content(&self) -> Value {
        let mut object = self.to_value();
        if let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut) {
            metadata.remove("resourceVersion");
        }
        object
    }

    /// Returns the JSON as received, without `managedFields` and `status`.
    pub fn json(&self) -> &[u8] {
        &self.json
    }

    /// Returns the resource as a JSON value, for example to fill in secrets.
    pub fn to_value(&self) -> Value {
        // `new` serialized this JSON, so parsing cannot fail and the fallback is unreachable.
        serde_json::from_slice(&self.json).unwrap_or_else(|_| Value::Object(Map::new()))
    }

    /// Returns the JSON with `apiVersion` and `kind` set. Unary RPC responses use this form.
    pub fn typed_json(&self) -> Vec<u8> {
        if self.typed {
            return self.json.to_vec();
        }
        typed(self.kind, self.to_value()).to_string().into_bytes()
    }

    /// Returns a list entry that makes a running sidecar discard the whole list, and log `cause`.
    ///
    /// A list has no proper way to leave one resource as it is. daprd unloads an omitted resource.
    /// If the call fails, daprd retries it for 15 minutes, and handles no events meanwhile. Only an
    /// entry that it cannot parse makes it skip the list and continue (Dapr:
    /// `pkg/runtime/hotreload/loader/operator`). Its error message quotes an invalid timestamp.
    pub fn placeholder(&self, cause: &str) -> Vec<u8> {
        placeholder(
            &self.name,
            &format!("the operator withholds {self:?}: {cause}"),
        )
    }

    /// Returns a reference to the resource for use in an Event.
    pub fn object_ref(&self) -> ObjectReference {
        let kind = self.kind.resource_type();
        kind.object_ref(&self.namespace, &self.name, &self.uid)
    }
}

/// Returns a [placeholder](Resource::placeholder) with which daprd logs `text`.
pub fn placeholder(name: &str, text: &str) -> Vec<u8> {
    let entry = json!({"metadata": {"name": name, "creationTimestamp": text}});
    entry.to_string().into_bytes()
}

/// Prints only the kind, namespace and name, because the content may be sensitive.
impl fmt::Debug for Resource {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = self.kind.name();
        write!(formatter, "{kind} {}/{}", self.namespace, self.name)
    }
}

/// Sets `apiVersion` and `kind` on an object. The API server may omit them from list items.
pub fn typed(kind: Kind, mut object: Value) -> Value {
    if object.is_object() {
        object["apiVersion"] = kind.resource_type().api_version().into();
        object["kind"] = kind.name().into();
    }
    object
}

fn is_typed(kind: Kind, object: &Value) -> bool {
    object["apiVersion"] == kind.resource_type().api_version() && object["kind"] == kind.name()
}

/// Returns the fields of an object that configure a sidecar, sorted by name.
fn body(object: &Value) -> Vec<(&String, &Value)> {
    let mut fields: Vec<_> = object.as_object().into_iter().flatten().collect();
    fields.retain(|(name, _)| !["apiVersion", "kind", "metadata"].contains(&name.as_str()));
    fields.sort_by_key(|(name, _)| *name);
    fields
}

pub(crate) fn fingerprint(object: &Value) -> u64 {
    let mut hasher = DefaultHasher::new();
    body(object).hash(&mut hasher);
    hasher.finish()
}

fn written(metadata: &Value) -> Option<Timestamp> {
    let entries = metadata["managedFields"].as_array().into_iter().flatten();
    let entries = entries.filter(|entry| entry["subresource"] != "status");
    let times = entries.map(|entry| &entry["time"]);
    let times = times.chain([&metadata["creationTimestamp"]]);
    times.filter_map(|time| time.as_str()?.parse().ok()).max()
}

/// Extracts the scopes of an object. A Configuration has no scopes, because sidecars request it by
/// name.
fn scopes(kind: Kind, object: &Value) -> Box<[Box<str>]> {
    if kind == Kind::Configuration {
        return Box::default();
    }
    let scopes = object["scopes"].as_array().into_iter().flatten();
    scopes.filter_map(Value::as_str).map(Box::from).collect()
}

#[cfg(test)]
mod tests;
