//! Decides whether an installed CRD should be replaced with the CRD of this release.

use serde_json::Value;

use crate::VERSION_ANNOTATION;

/// The action to take for an installed CRD.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CrdPlan {
    /// Keep the installed CRD, because it belongs to this release or a newer one.
    Keep,
    /// Apply the CRD of this release, because the installed one is missing or older.
    Apply,
    /// Keep the installed CRD, because it has a field that is unknown to this release. Replacing
    /// the CRD would remove that field from stored objects. The string is the path of the field.
    KeepUnknownField(String),
}

/// Returns the action to take for a CRD. `existing` is the installed CRD, and `desired` is the CRD
/// of this release.
pub fn plan(existing: Option<&Value>, desired: &Value) -> CrdPlan {
    let Some(existing) = existing else {
        return CrdPlan::Apply;
    };
    if !is_older(existing, release(desired).unwrap_or_default()) {
        return CrdPlan::Keep;
    }
    unknown_field(existing, desired).map_or(CrdPlan::Apply, CrdPlan::KeepUnknownField)
}

/// Returns true if a CRD belongs to a release older than `than`, such as `1.18.12-trilby.1`. Also
/// returns true if the CRD has no valid version annotation.
pub fn is_older(definition: &Value, than: &str) -> bool {
    let own = release(definition).and_then(numbers);
    own.is_none() || own < numbers(than)
}

fn release(definition: &Value) -> Option<&str> {
    definition["metadata"]["annotations"][VERSION_ANNOTATION].as_str()
}

fn numbers(release: &str) -> Option<Vec<u64>> {
    let numbers = release.replacen("-trilby", "", 1);
    numbers.split('.').map(|part| part.parse().ok()).collect()
}

/// Returns the path of the first version or field that is in `existing` but not in `desired`.
fn unknown_field(existing: &Value, desired: &Value) -> Option<String> {
    versions(existing).find_map(|version| {
        let name = version["name"].as_str().unwrap_or_default();
        let Some(known) = versions(desired).find(|known| known["name"] == *name) else {
            return Some(name.to_owned());
        };
        let schema = |version: &Value| version["schema"]["openAPIV3Schema"].clone();
        missing(&schema(version), &schema(known), name)
    })
}

fn versions(definition: &Value) -> impl Iterator<Item = &Value> {
    definition["spec"]["versions"]
        .as_array()
        .into_iter()
        .flatten()
}

/// Returns the path of the first property or enum value that is in the schema `existing` but not in
/// `desired`.
fn missing(existing: &Value, desired: &Value, path: &str) -> Option<String> {
    if desired["x-kubernetes-preserve-unknown-fields"] == true {
        return None;
    }
    let values = existing["enum"].as_array().into_iter().flatten();
    if let Some(known) = desired["enum"].as_array()
        && let Some(value) = values.into_iter().find(|value| !known.contains(value))
    {
        return Some(format!("{path}={value}"));
    }
    let properties = existing["properties"].as_object().into_iter().flatten();
    let mut inner: Vec<(&Value, &Value, String)> = properties
        .map(|(name, schema)| {
            (
                schema,
                &desired["properties"][name],
                format!("{path}.{name}"),
            )
        })
        .collect();
    for (keyword, mark) in [("items", "[]"), ("additionalProperties", "{}")] {
        if existing[keyword].is_object() {
            inner.push((
                &existing[keyword],
                &desired[keyword],
                format!("{path}{mark}"),
            ));
        }
    }
    inner.into_iter().find_map(|(existing, desired, path)| {
        if desired.is_object() {
            missing(existing, desired, &path)
        } else {
            Some(path)
        }
    })
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    fn definition(version: Option<&str>, properties: &Value) -> Value {
        let mut definition = json!({"metadata": {}, "spec": {"versions": [{
            "name": "v1",
            "schema": {"openAPIV3Schema": {"properties": properties}},
        }]}});
        if let Some(version) = version {
            definition["metadata"]["annotations"] = json!({VERSION_ANNOTATION: version});
        }
        definition
    }

    #[rstest]
    #[case::same(Some("1.18.12-trilby.3"), CrdPlan::Keep)]
    #[case::newer(Some("1.18.100-trilby.1"), CrdPlan::Keep)]
    #[case::newer_trilby_revision(Some("1.18.12-trilby.10"), CrdPlan::Keep)]
    #[case::older(Some("1.18.1-trilby.9"), CrdPlan::Apply)]
    #[case::older_trilby_revision(Some("1.18.12-trilby.2"), CrdPlan::Apply)]
    #[case::without_trilby_revision(Some("1.18.2"), CrdPlan::Apply)]
    #[case::much_older(Some("1.9.30"), CrdPlan::Apply)]
    #[case::unmarked(None, CrdPlan::Apply)]
    #[case::unparsable(Some("latest"), CrdPlan::Apply)]
    fn compares_releases(#[case] version: Option<&str>, #[case] expected: CrdPlan) {
        let desired = definition(Some("1.18.12-trilby.3"), &json!({"a": {}}));
        let installed = definition(version, &json!({"a": {}}));
        assert_eq!(plan(Some(&installed), &desired), expected);
    }

    #[test]
    fn applies_missing_crd() {
        let desired = definition(Some("1"), &json!({}));
        assert_eq!(plan(None, &desired), CrdPlan::Apply);
    }

    #[rstest]
    #[case(json!({"a": {}}), None)]
    #[case(json!({"new": {}}), Some("v1.new"))]
    #[case(json!({"list": {"items": {"properties": {"new": {}}}}}), Some("v1.list[].new"))]
    #[case(json!({"map": {"additionalProperties": {"properties": {"new": {}}}}}), Some("v1.map{}.new"))]
    #[case(json!({"any": {"properties": {"new": {}}}}), None)]
    #[case(json!({"choice": {"enum": ["x"]}}), None)]
    #[case(json!({"choice": {"enum": ["x", "z"]}}), Some("v1.choice=\"z\""))]
    fn keeps_crd_with_unknown_fields(#[case] installed: Value, #[case] path: Option<&str>) {
        let desired = definition(
            Some("1.18.2"),
            &json!({
                "a": {"type": "string"},
                "list": {"items": {"properties": {"a": {}}}},
                "map": {"additionalProperties": {"properties": {}}},
                "any": {"x-kubernetes-preserve-unknown-fields": true},
                "choice": {"enum": ["x", "y"]},
            }),
        );
        let expected = path.map_or(CrdPlan::Apply, |path| {
            CrdPlan::KeepUnknownField(path.to_owned())
        });
        assert_eq!(
            plan(Some(&definition(None, &installed)), &desired),
            expected
        );
    }

    #[test]
    fn keeps_crd_with_unknown_version() {
        let mut installed = definition(None, &json!({}));
        installed["spec"]["versions"][0]["name"] = "v9".into();
        let plan = plan(Some(&installed), &definition(Some("1"), &json!({})));
        assert_eq!(plan, CrdPlan::KeepUnknownField("v9".to_owned()));
    }

    #[test]
    fn keeps_crds_of_this_release() {
        for definition in crate::definitions("n").unwrap() {
            let desired = serde_json::to_value(definition).unwrap();
            assert_eq!(plan(Some(&desired), &desired), CrdPlan::Keep);
            let mut unmarked = desired.clone();
            unmarked["metadata"]["annotations"] = json!({});
            assert_eq!(plan(Some(&unmarked), &desired), CrdPlan::Apply);
        }
    }
}
