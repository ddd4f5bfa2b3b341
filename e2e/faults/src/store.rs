//! The objects, their versions, and the changes that watches go on from.

use std::collections::{BTreeMap, VecDeque};

use jiff::Timestamp;
use serde_json::{Value, json};

use crate::{
    resource::{Key, Resource},
    selector::Selector,
};

/// So many changes are remembered; a watch from before them has to list anew.
const HISTORY: usize = 1000;

/// All objects as they are, and how they came to be so.
#[derive(Debug, Default)]
pub(crate) struct Store {
    version: u64,
    objects: BTreeMap<Key, Value>,
    history: VecDeque<Change>,
    /// The last version that was forgotten.
    forgotten: u64,
}

#[derive(Debug)]
struct Change {
    version: u64,
    key: Key,
    before: Option<Value>,
    after: Option<Value>,
}

/// Why something is not done, as the API server says it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Refusal {
    pub(crate) code: u16,
    pub(crate) reason: &'static str,
    pub(crate) message: String,
}

/// What is read of a collection.
pub(crate) struct Selection {
    pub(crate) resource: Resource,
    pub(crate) selector: Selector,
}

// === impl Store ===

impl Store {
    pub(crate) fn version(&self) -> u64 {
        self.version
    }

    pub(crate) fn get(&self, key: &Key) -> Result<&Value, Refusal> {
        self.objects.get(key).ok_or_else(|| Refusal::not_found(key))
    }

    pub(crate) fn keys(&self, resource: &Resource) -> Vec<Key> {
        let keys = self.objects.keys();
        keys.filter(|key| resource.contains(key)).cloned().collect()
    }

    /// Objects in the order of their keys, after `from` if that is given.
    pub(crate) fn select<'a>(
        &'a self,
        selection: &'a Selection,
        from: usize,
    ) -> impl Iterator<Item = &'a Value> {
        let all = self.objects.iter();
        let selected = all.filter(|(key, object)| selection.selects(key, object));
        selected.skip(from).map(|(_, object)| object)
    }

    /// Creates or replaces an object, unless nothing would change. Returns it as it is now.
    pub(crate) fn write(&mut self, key: Key, object: Value) -> Value {
        let before = self.objects.get(&key).cloned();
        let mut after = finished(&key, object, before.as_ref(), self.version + 1);
        if let Some(before) = &before {
            after["metadata"]["resourceVersion"] = before["metadata"]["resourceVersion"].clone();
            if after == *before {
                return after;
            }
        }
        self.version += 1;
        after["metadata"]["resourceVersion"] = json!(self.version.to_string());
        self.objects.insert(key.clone(), after.clone());
        self.remember(key, before, Some(after.clone()));
        after
    }

    /// Deletes an object; watches hear of it with the version of its end.
    pub(crate) fn delete(&mut self, key: &Key) -> Result<Value, Refusal> {
        let found = self.objects.remove(key);
        let mut object = found.ok_or_else(|| Refusal::not_found(key))?;
        self.version += 1;
        object["metadata"]["resourceVersion"] = json!(self.version.to_string());
        self.remember(key.clone(), Some(object.clone()), None);
        Ok(object)
    }

    fn remember(&mut self, key: Key, before: Option<Value>, after: Option<Value>) {
        let version = self.version;
        self.history.push_back(Change {
            version,
            key,
            before,
            after,
        });
        if self.history.len() > HISTORY {
            self.forgotten = self.history.pop_front().map_or(0, |change| change.version);
        }
    }

    /// Deletes all Events, without notifying watches.
    pub(crate) fn expire_events(&mut self) {
        self.objects.retain(|key, _| key.plural != "events");
    }

    /// Forgets how things came to be: every watch that is resumed is told to list anew.
    pub(crate) fn forget(&mut self) {
        self.history.clear();
        // A list made now must serve to watch from.
        self.version += 1;
        self.forgotten = self.version - 1;
    }

    /// What a watch is told of the changes after `version`.
    pub(crate) fn since(&self, version: u64, selection: &Selection) -> Result<Vec<Value>, Refusal> {
        if version < self.forgotten {
            return Err(Refusal {
                code: 410,
                reason: "Expired",
                message: format!("too old resource version: {version} ({})", self.forgotten),
            });
        }
        let later = self.history.iter().filter(|it| it.version > version);
        Ok(later.filter_map(|change| change.event(selection)).collect())
    }
}

/// The object with what the API server adds.
fn finished(key: &Key, mut object: Value, before: Option<&Value>, version: u64) -> Value {
    // Cut, not rounded: no object is from the future.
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
    let generation = before.and_then(|it| it["metadata"]["generation"].as_u64());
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
    /// An object that is selected no more is gone, as far as this watch goes.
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

// === impl Refusal ===

impl Refusal {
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

    /// As the body of an answer.
    pub(crate) fn status(&self) -> Value {
        json!({
            "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
            "message": self.message, "reason": self.reason, "code": self.code,
        })
    }
}
