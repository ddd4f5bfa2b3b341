//! Finds the differences between two JSON values.

use std::collections::BTreeSet;

use serde_json::Value;

/// One field in which the injectors' results differ. A missing field is represented as `null`.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Difference {
    /// The dot-separated field path. List items are identified by name if every item has one.
    pub(super) at: String,
    pub(super) dapr: Value,
    pub(super) trilby: Value,
}

/// Returns all fields in which the two values differ.
pub(super) fn differences(dapr: &Value, trilby: &Value) -> Vec<Difference> {
    let mut found = Vec::new();
    walk("", dapr, trilby, &mut found);
    found
}

fn walk(at: &str, dapr: &Value, trilby: &Value, found: &mut Vec<Difference>) {
    if dapr == trilby {
        return;
    }
    let Some(keys) = keys(dapr, trilby) else {
        found.push(Difference {
            at: at.to_owned(),
            dapr: dapr.clone(),
            trilby: trilby.clone(),
        });
        return;
    };
    for key in keys {
        let child_path = if at.is_empty() {
            key.clone()
        } else {
            format!("{at}.{key}")
        };
        walk(&child_path, child(dapr, &key), child(trilby, &key), found);
    }
}

/// Returns the keys that occur in either value: the field names of objects, or the item names of
/// lists. Returns `None` if the values must be compared as a whole.
fn keys(dapr: &Value, trilby: &Value) -> Option<BTreeSet<String>> {
    match (dapr, trilby) {
        (Value::Object(a), Value::Object(b)) => Some(a.keys().chain(b.keys()).cloned().collect()),
        (Value::Array(a), Value::Array(b)) => {
            let a = names(a)?;
            let b = names(b)?;
            let shared = |all: &[&str], other: &[&str]| -> Vec<String> {
                let shared = all.iter().filter(|name| other.contains(name));
                shared.map(|name| (*name).to_owned()).collect()
            };
            let same_order = shared(&a, &b) == shared(&b, &a);
            same_order.then(|| a.iter().chain(&b).map(|name| (*name).to_owned()).collect())
        }
        _ => None,
    }
}

/// Returns the names of all items, or `None` unless every item has a unique name.
fn names(list: &[Value]) -> Option<Vec<&str>> {
    let names: Vec<&str> = list
        .iter()
        .map(|item| item["name"].as_str())
        .collect::<Option<_>>()?;
    let unique: BTreeSet<&str> = names.iter().copied().collect();
    (unique.len() == names.len()).then_some(names)
}

fn child<'v>(value: &'v Value, key: &str) -> &'v Value {
    const NULL: &Value = &Value::Null;
    match value {
        Value::Array(items) => items
            .iter()
            .find(|item| item["name"] == key)
            .unwrap_or(NULL),
        other => other.get(key).unwrap_or(NULL),
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    #[rstest]
    #[case::equal(json!({"a": [1]}), json!({"a": [1]}), &[])]
    #[case::nested_field(json!({"a": {"b": 1}}), json!({"a": {"b": 2}}), &["a.b"])]
    #[case::missing_field(json!({"a": {"b": 1}}), json!({"a": {}}), &["a.b"])]
    #[case::named_items(json!({"c": [{"name": "x", "v": 1}, {"name": "y"}]}),
        json!({"c": [{"name": "x", "v": 2}]}), &["c.x.v", "c.y"])]
    #[case::reordered_items(json!({"c": [{"name": "x"}, {"name": "y"}]}),
        json!({"c": [{"name": "y"}, {"name": "x"}]}), &["c"])]
    #[case::duplicate_names(json!({"c": [{"name": "x"}, {"name": "x"}]}), json!({"c": [{"name": "x"}]}), &["c"])]
    #[case::unnamed_items(json!({"c": ["x"]}), json!({"c": ["x", "y"]}), &["c"])]
    fn finds_differing_paths(
        #[case] dapr: Value,
        #[case] trilby: Value,
        #[case] expected: &[&str],
    ) {
        let found = differences(&dapr, &trilby);
        let at: Vec<&str> = found
            .iter()
            .map(|difference| difference.at.as_str())
            .collect();
        assert_eq!(at, expected);
    }
}
