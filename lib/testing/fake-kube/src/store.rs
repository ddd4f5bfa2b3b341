//! Stores objects with their resource versions, and keeps a change history so that watches can
//! resume.

use std::collections::{BTreeMap, VecDeque};

use jiff::Timestamp;
use serde_json::{Value, json};

use crate::{
    resource::{Key, Resource},
    selector::Selector,
};

/// Maximum number of changes in the history. A watch from an older version must list again.
const MAX_HISTORY: usize = 1000;

/// The current objects and their recent changes.
#[derive(Debug, Default)]
pub(crate) struct Store {
    version: u64,
    objects: BTreeMap<Key, Value>,
    history: VecDeque<Change>,
    /// Newest version that was dropped from the history.
    compacted: u64,
}

#[derive(Debug)]
struct Change {
    version: u64,
    key: Key,
    before: Option<Value>,
    after: Option<Value>,
}

/// An API error, returned to the client as a `Status`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ApiError {
    pub(crate) code: u16,
    pub(crate) reason: &'static str,
    pub(crate) message: String,
}

/// The objects that a list or watch request selects.
pub(crate) struct Selection {
    pub(crate) resource: Resource,
    pub(crate) selector: Selector,
}

// === impl Store ===

impl Store {
    pub(crate) fn version(&self) -> u64 {
        self.version
    }

    pub(crate) fn get(&self, key: &Key) -> Result<&Value, ApiError> {
        self.objects
            .get(key)
            .ok_or_else(|| ApiError::not_found(key))
    }

    pub(crate) fn keys(&self, resource: &Resource) -> Vec<Key> {
        let keys = self.objects.keys();
        keys.filter(|key| resource.contains(key)).cloned().collect()
    }

    /// Returns the selected objects in key order, skipping the first `from`.
    pub(crate) fn select<'a>(
        &'a self,
        selection: &'a Selection,
        from: usize,
    ) -> impl Iterator<Item = &'a Value> {
        let all = self.objects.iter();
        let selected = all.filter(|(key, object)| selection.selects(key, object));
        selected.skip(from).map(|(_, object)| object)
    }

    /// Creates or replaces an object and returns the stored object. A write that changes nothing
    /// keeps the resource version.
    pub(crate) fn write(&mut self, key: Key, object: Value) -> Value {
        let before = self.objects.get(&key).cloned();
        let mut after = with_server_metadata(&key, object, before.as_ref(), self.version + 1);
        if let Some(before) = &before {
            after["metadata"]["resourceVersion"] = before["metadata"]["resourceVersion"].clone();
            if after == *before {
                return after;
            }
        }
        self.version += 1;
        after["metadata"]["resourceVersion"] = json!(self.version.to_string());
        self.objects.insert(key.clone(), after.clone());
        self.record(key, before, Some(after.clone()));
        after
    }

    /// Deletes an object. The watch event carries the resource version of the deletion.
    pub(crate) fn delete(&mut self, key: &Key) -> Result<Value, ApiError> {
        let found = self.objects.remove(key);
        let mut object = found.ok_or_else(|| ApiError::not_found(key))?;
        self.version += 1;
        object["metadata"]["resourceVersion"] = json!(self.version.to_string());
        self.record(key.clone(), Some(object.clone()), None);
        Ok(object)
    }

    fn record(&mut self, key: Key, before: Option<Value>, after: Option<Value>) {
        let version = self.version;
        self.history.push_back(Change {
            version,
            key,
            before,
            after,
        });
        if self.history.len() > MAX_HISTORY {
            self.compacted = self.history.pop_front().map_or(0, |change| change.version);
        }
    }

    /// Deletes all Events, without notifying watches.
    pub(crate) fn expire_events(&mut self) {
        self.objects.retain(|key, _| key.plural != "events");
    }

    /// Discards the history, so that every resumed watch gets 410 Gone and must list again.
    pub(crate) fn compact(&mut self) {
        self.history.clear();
        // A watch from a list made after this call must still succeed.
        self.version += 1;
        self.compacted = self.version - 1;
    }

    /// Returns the watch events for the changes after `version`.
    pub(crate) fn since(
        &self,
        version: u64,
        selection: &Selection,
    ) -> Result<Vec<Value>, ApiError> {
        if version < self.compacted {
            return Err(ApiError {
                code: 410,
                reason: "Expired",
                message: format!("too old resource version: {version} ({})", self.compacted),
            });
        }
        let later = self
            .history
            .iter()
            .filter(|change| change.version > version);
        Ok(later.filter_map(|change| change.event(selection)).collect())
    }
}

/// Returns the object with the metadata that the API server sets.
fn with_server_metadata(
    key: &Key,
    mut object: Value,
    before: Option<&Value>,
    version: u64,
) -> Value {
    // Truncate instead of rounding, so that no timestamp is in the future.
    let now = Timestamp::from_second(trilby_runtime::now().as_second()).unwrap_or_default();
    let generated = [
        ("uid", format!("00000000-0000-4000-8000-{version:012x}")),
        ("creationTimestamp", now.to_string()),
    ];
    let metadata = &mut object["metadata"];
    metadata["name"] = json!(key.name);
    if !key.namespace.is_empty() {
        metadata["namespace"] = json!(key.namespace);
    }
    for (field, new) in generated {
        if metadata[field].is_null() {
            let old = before.map(|before| before["metadata"][field].clone());
            metadata[field] = old.unwrap_or_else(|| json!(new));
        }
    }
    let generation = before.and_then(|before| before["metadata"]["generation"].as_u64());
    let changed = before.is_none_or(|before| before["spec"] != object["spec"]);
    object["metadata"]["generation"] = json!(generation.unwrap_or(0) + u64::from(changed));
    object
}

// === impl Selection ===

impl Selection {
    fn selects(&self, key: &Key, object: &Value) -> bool {
        self.resource.contains(key) && self.selector.selects(object)
    }
}

// === impl Change ===

impl Change {
    /// Returns the watch event for this change. An object that stops matching the selection is
    /// reported as deleted.
    fn event(&self, selection: &Selection) -> Option<Value> {
        let selected = |object: &Option<Value>| {
            let object = object.as_ref();
            object
                .filter(|object| selection.selects(&self.key, object))
                .cloned()
        };
        let (kind, object) = match (selected(&self.before), selected(&self.after)) {
            (None, None) => return None,
            (None, Some(after)) => ("ADDED", after),
            (Some(_), Some(after)) => ("MODIFIED", after),
            (Some(mut before), None) => {
                before["metadata"]["resourceVersion"] = json!(self.version.to_string());
                ("DELETED", before)
            }
        };
        Some(json!({"type": kind, "object": object}))
    }
}

// === impl ApiError ===

impl ApiError {
    pub(crate) fn not_found(key: &Key) -> Self {
        Self {
            code: 404,
            reason: "NotFound",
            message: format!("{} \"{}\" not found", key.plural, key.name),
        }
    }

    pub(crate) fn conflict(key: &Key, reason: &'static str) -> Self {
        Self {
            code: 409,
            reason,
            message: format!("{} \"{}\" is another already", key.plural, key.name),
        }
    }

    pub(crate) fn invalid(message: &dyn ToString) -> Self {
        Self {
            code: 422,
            reason: "Invalid",
            message: message.to_string(),
        }
    }

    /// Returns the error as a `Status` response body.
    pub(crate) fn status(&self) -> Value {
        json!({
            "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
            "message": self.message, "reason": self.reason, "code": self.code,
        })
    }
}
