//! Whether a CRD of the API server is to be replaced by that of this release.

use serde_json::Value;

use crate::VERSION_ANNOTATION;

/// What to do about a CRD.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CrdPlan {
    /// It is of this release, or of a newer one.
    Keep,
    /// It is missing, or older.
    Apply,
    /// It has a field that this release does not know, and that objects would lose: its path.
    KeepUnknownField(String),
}

/// What to do about a CRD, given the one that is there.
pub fn plan(existing: Option<&Value>, ours: &Value) -> CrdPlan {
    let Some(existing) = existing else {
        return CrdPlan::Apply;
    };
    if !is_older(existing, release(ours).unwrap_or_default()) {
        return CrdPlan::Keep;
    }
    unknown_field(existing, ours).map_or(CrdPlan::Apply, CrdPlan::KeepUnknownField)
}

/// Whether a definition came with a release before this one, such as `1.18.2-trilby.1`, or does not say.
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

/// A field or a version that ours has not.
fn unknown_field(existing: &Value, ours: &Value) -> Option<String> {
    versions(existing).find_map(|version| {
        let name = version["name"].as_str().unwrap_or_default();
        let Some(known) = versions(ours).find(|known| known["name"] == *name) else {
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

/// A property or a value of a schema that ours has not, by its path.
fn missing(existing: &Value, ours: &Value, path: &str) -> Option<String> {
    if ours["x-kubernetes-preserve-unknown-fields"] == true {
        return None;
    }
    let values = existing["enum"].as_array().into_iter().flatten();
    if let Some(known) = ours["enum"].as_array()
        && let Some(value) = values.into_iter().find(|value| !known.contains(value))
    {
        return Some(format!("{path}={value}"));
    }
    let properties = existing["properties"].as_object().into_iter().flatten();
    let mut inner: Vec<(&Value, &Value, String)> = properties
        .map(|(name, schema)| (schema, &ours["properties"][name], format!("{path}.{name}")))
        .collect();
    for (keyword, mark) in [("items", "[]"), ("additionalProperties", "{}")] {
        if existing[keyword].is_object() {
            inner.push((&existing[keyword], &ours[keyword], format!("{path}{mark}")));
        }
    }
    inner.into_iter().find_map(|(existing, ours, path)| {
        if ours.is_object() {
            missing(existing, ours, &path)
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
    #[case::same(Some("1.18.2-trilby.3"), CrdPlan::Keep)]
    #[case::newer(Some("1.18.10-trilby.1"), CrdPlan::Keep)]
    #[case::newer_for_the_same(Some("1.18.2-trilby.10"), CrdPlan::Keep)]
    #[case::older(Some("1.18.1-trilby.9"), CrdPlan::Apply)]
    #[case::older_for_the_same(Some("1.18.2-trilby.2"), CrdPlan::Apply)]
    #[case::without_one_of_ours(Some("1.18.2"), CrdPlan::Apply)]
    #[case::much_older(Some("1.9.30"), CrdPlan::Apply)]
    #[case::unmarked(None, CrdPlan::Apply)]
    #[case::odd(Some("latest"), CrdPlan::Apply)]
    fn releases_are_compared(#[case] version: Option<&str>, #[case] expected: CrdPlan) {
        let ours = definition(Some("1.18.2-trilby.3"), &json!({"a": {}}));
        let there = definition(version, &json!({"a": {}}));
        assert_eq!(plan(Some(&there), &ours), expected);
    }

    #[test]
    fn what_is_missing_is_applied() {
        let ours = definition(Some("1"), &json!({}));
        assert_eq!(plan(None, &ours), CrdPlan::Apply);
    }

    #[rstest]
    #[case(json!({"a": {}}), None)]
    #[case(json!({"new": {}}), Some("v1.new"))]
    #[case(json!({"list": {"items": {"properties": {"new": {}}}}}), Some("v1.list[].new"))]
    #[case(json!({"map": {"additionalProperties": {"properties": {"new": {}}}}}), Some("v1.map{}.new"))]
    #[case(json!({"any": {"properties": {"new": {}}}}), None)]
    #[case(json!({"choice": {"enum": ["x"]}}), None)]
    #[case(json!({"choice": {"enum": ["x", "z"]}}), Some("v1.choice=\"z\""))]
    fn what_objects_would_lose_is_kept(#[case] there: Value, #[case] path: Option<&str>) {
        let ours = definition(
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
        assert_eq!(plan(Some(&definition(None, &there)), &ours), expected);
    }

    #[test]
    fn another_version_is_kept() {
        let mut there = definition(None, &json!({}));
        there["spec"]["versions"][0]["name"] = "v9".into();
        let plan = plan(Some(&there), &definition(Some("1"), &json!({})));
        assert_eq!(plan, CrdPlan::KeepUnknownField("v9".to_owned()));
    }

    #[test]
    fn those_of_this_release_are_kept() {
        for definition in crate::definitions("n").unwrap() {
            let ours = serde_json::to_value(definition).unwrap();
            assert_eq!(plan(Some(&ours), &ours), CrdPlan::Keep);
            let mut unmarked = ours.clone();
            unmarked["metadata"]["annotations"] = json!({});
            assert_eq!(plan(Some(&unmarked), &ours), CrdPlan::Apply);
        }
    }
}
