//! Takes over the fields of an object that was restored from a backup.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{FieldsV1, ManagedFieldsEntry};
use serde_json::{Value, json};

const SPEC: &str = "f:spec";
const APPLY: &str = "Apply";

/// Returns a copy of `entries` in which `manager` has applied all fields of the object's `spec`.
/// Returns `None` if no entry has such fields.
///
/// The tool that restores an object owns all of its fields, and server-side apply removes only
/// fields that no other manager owns. Without this takeover, a restored port or environment variable
/// would stay forever. Metadata keeps its managers, because users add their own annotations.
pub fn with_spec_of(
    manager: &str,
    entries: &[ManagedFieldsEntry],
) -> Option<Vec<ManagedFieldsEntry>> {
    let mut entries = entries.to_vec();
    let mut fields = json!({});
    let mut adopted = None;
    entries.retain_mut(|entry| {
        if entry
            .subresource
            .as_ref()
            .is_some_and(|name| !name.is_empty())
        {
            return true;
        }
        let is_own =
            entry.manager.as_deref() == Some(manager) && entry.operation.as_deref() == Some(APPLY);
        let taken = match &mut entry.fields_v1 {
            Some(FieldsV1(all)) if is_own => Some(all.take()),
            Some(FieldsV1(Value::Object(all))) => all.remove(SPEC).map(|spec| json!({SPEC: spec})),
            _ => None,
        };
        if let Some(taken) = taken {
            add(&mut fields, taken);
            adopted = Some(entry.clone());
        }
        !is_own
    });
    let adopted = adopted?;
    if !fields[SPEC].is_object() {
        return None;
    }
    entries.push(ManagedFieldsEntry {
        manager: Some(manager.to_owned()),
        operation: Some(APPLY.to_owned()),
        fields_v1: Some(FieldsV1(fields)),
        ..adopted
    });
    Some(entries)
}

/// Adds the set of fields `more` to `fields`.
fn add(fields: &mut Value, more: Value) {
    if let (Value::Object(fields), Value::Object(more)) = (fields, more) {
        for (name, children) in more {
            add(fields.entry(name).or_insert_with(|| json!({})), children);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(manager: &str, operation: &str, fields: &Value) -> ManagedFieldsEntry {
        let entry = json!({"manager": manager, "operation": operation, "fieldsV1": fields});
        serde_json::from_value(entry).unwrap()
    }

    #[test]
    fn takes_the_spec_and_leaves_the_metadata() {
        let labels = json!({"f:labels": {}});
        let entries = [
            entry("trilby", APPLY, &json!({SPEC: {"f:type": {}}})),
            entry(
                "velero",
                "Update",
                &json!({"f:metadata": labels, SPEC: {"f:ports": {}}}),
            ),
        ];
        let expected = vec![
            entry("velero", "Update", &json!({"f:metadata": labels})),
            entry(
                "trilby",
                APPLY,
                &json!({SPEC: {"f:type": {}, "f:ports": {}}}),
            ),
        ];
        assert_eq!(with_spec_of("trilby", &entries), Some(expected));
    }

    #[test]
    fn ignores_an_object_without_a_spec() {
        let entries = [entry("velero", "Update", &json!({"f:data": {}}))];
        assert_eq!(with_spec_of("trilby", &entries), None);
    }
}
