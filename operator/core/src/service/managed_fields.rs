//! Reads which fields of a Service the operator manages, and takes over fields from previous field
//! managers.

use std::collections::HashMap;

use k8s_openapi::api::core::v1::Service;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry;
use serde_json::{Map, Value};

/// The operator's field manager name for server-side apply.
pub const FIELD_MANAGER: &str = "dapr-operator";

/// Name and operation of each previous field manager: Dapr's operator and the shared instance
/// controller. The shared instance controller is a previous manager if an app has switched from a
/// shared instance to sidecars.
const FORMER_MANAGERS: [(&str, &str); 2] = [("operator", "Update"), ("trilby-shared", "Apply")];

/// Returns a copy of `entries` in which the operator replaces the previous field managers. Returns
/// `None` if no entry belongs to a previous field manager.
///
/// Server-side apply removes only fields that the same manager applied before. Without this
/// takeover, a port written by a previous manager would never be removed.
pub fn adopted_fields(entries: &[ManagedFieldsEntry]) -> Option<Vec<ManagedFieldsEntry>> {
    let mut entries = entries.to_vec();
    let mut former = entries
        .iter_mut()
        .filter(|entry| is_former(entry))
        .peekable();
    former.peek()?;
    for entry in former {
        entry.manager = Some(FIELD_MANAGER.to_owned());
        entry.operation = Some("Apply".to_owned());
    }
    Some(entries)
}

/// Returns the name of the Service and the fields that the operator has applied and still owns.
/// Applying exactly these fields again would change nothing.
///
/// Returns `None` if the operator owns no fields, or has yet to take over those of a previous manager.
pub(super) fn applied_fields(service: &Service) -> Option<Service> {
    let entries = service.metadata.managed_fields.as_deref()?;
    if entries.iter().any(is_former) {
        return None;
    }
    let is_own = |entry: &&ManagedFieldsEntry| writer(entry) == Some((FIELD_MANAGER, "Apply"));
    let fields = entries.iter().find(is_own)?.fields_v1.as_ref()?;
    let owned = select(&serde_json::to_value(service).ok()?, &fields.0);
    let mut applied: Service = serde_json::from_value(owned).ok()?;
    applied.metadata.name.clone_from(&service.metadata.name);
    applied
        .metadata
        .namespace
        .clone_from(&service.metadata.namespace);
    Some(applied)
}

/// Returns the parts of `value` that the set `fields` names. In a set, `f:NAME` names a field of an
/// object, `k:JSON` names the list item with these fields, and an empty set names the whole value
/// (Kubernetes API reference: `FieldsV1`).
fn select(value: &Value, fields: &Value) -> Value {
    let Some(fields) = fields.as_object().filter(|fields| !fields.is_empty()) else {
        return value.clone();
    };
    match value {
        Value::Object(object) => {
            let field = |(name, value): (&String, &Value)| {
                Some((
                    name.clone(),
                    select(value, fields.get(&format!("f:{name}"))?),
                ))
            };
            object.iter().filter_map(field).collect()
        }
        Value::Array(items) => select_items(items, fields),
        _ => value.clone(),
    }
}

fn select_items(items: &[Value], fields: &Map<String, Value>) -> Value {
    let parse = |key: &str| serde_json::from_str(key.strip_prefix("k:")?).ok();
    let by_key: HashMap<Map<String, Value>, &Value> = fields
        .iter()
        .filter_map(|(key, fields)| Some((parse(key)?, fields)))
        .collect();
    // All keys of one list have the same fields, such as `port` and `protocol`.
    let example = by_key.keys().next();
    let selected = |item: &Value| {
        let field = |name: &String| Some((name.clone(), item.get(name)?.clone()));
        let key: Map<_, _> = example?.keys().map(field).collect::<Option<_>>()?;
        Some(select(item, by_key.get(&key)?))
    };
    items.iter().filter_map(selected).collect()
}

fn is_former(entry: &ManagedFieldsEntry) -> bool {
    writer(entry).is_some_and(|writer| FORMER_MANAGERS.contains(&writer))
}

/// Returns the manager and operation of an entry, unless the entry is about a subresource.
fn writer(entry: &ManagedFieldsEntry) -> Option<(&str, &str)> {
    let is_main = entry.subresource.as_deref().unwrap_or_default().is_empty();
    if !is_main {
        return None;
    }
    entry.manager.as_deref().zip(entry.operation.as_deref())
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    fn entry(manager: &str, operation: &str, subresource: Option<&str>) -> ManagedFieldsEntry {
        ManagedFieldsEntry {
            manager: Some(manager.to_owned()),
            operation: Some(operation.to_owned()),
            subresource: subresource.map(str::to_owned),
            ..ManagedFieldsEntry::default()
        }
    }

    #[rstest]
    #[case(entry("operator", "Update", None), true)]
    #[case(entry("trilby-shared", "Apply", None), true)]
    #[case(entry("operator", "Apply", None), false)]
    #[case(entry("operator", "Update", Some("status")), false)]
    #[case(entry(FIELD_MANAGER, "Apply", None), false)]
    fn adopts_fields_of_former_managers(
        #[case] candidate: ManagedFieldsEntry,
        #[case] expected: bool,
    ) {
        let other = entry("kubectl", "Update", None);
        let entries = vec![other.clone(), entry(FIELD_MANAGER, "Apply", None)];
        assert_eq!(
            adopted_fields(&[other, candidate]),
            expected.then_some(entries)
        );
    }
}
