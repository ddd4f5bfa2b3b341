use rstest::rstest;
use serde_json::json;

use super::*;
use crate::fixtures::{component, component_with};

#[rstest]
#[case(json!({}), true)]
#[case(json!({"scopes": null}), true)]
#[case(json!({"scopes": []}), true)]
#[case(json!({"scopes": ["other", "app"]}), true)]
#[case(json!({"scopes": ["other"]}), false)]
fn scopes_determine_visibility(#[case] fields: Value, #[case] visible: bool) {
    assert_eq!(component_with("c", &fields).is_visible_to("app"), visible);
}

#[rstest]
#[case::field(json!({"metadata": {"resourceVersion": "2", "uid": "u"}}), false)]
#[case::managed_fields(json!({"metadata": {"resourceVersion": "2", "managedFields": [2]}}), true)]
#[case::status(json!({"metadata": {"resourceVersion": "2"}, "status": {"conditions": []}}), true)]
#[case::label(json!({"metadata": {"resourceVersion": "2", "labels": {"a": "b"}}}), false)]
#[case::spec(json!({"metadata": {"resourceVersion": "2"}, "spec": {"type": "x"}}), false)]
#[case::scopes(json!({"metadata": {"resourceVersion": "2"}, "scopes": ["a"]}), false)]
#[case::no_version(json!({}), true)]
fn replays_and_status_updates_are_not_changes(#[case] newer: Value, #[case] same: bool) {
    let metadata = json!({"resourceVersion": "1", "managedFields": [1]});
    let older = component_with("c", &json!({"metadata": metadata}));
    assert_eq!(older.is_same_as(&component_with("c", &newer)), same);
}

#[rstest]
#[case::same(json!({"uid": "a", "generation": 3}), json!({"uid": "a", "generation": 4}), false)]
#[case::another(json!({"uid": "a", "generation": 3}), json!({"uid": "b", "generation": 3}), true)]
#[case::generation_decreases(json!({"generation": 3}), json!({"generation": 1}), true)]
#[case::generation_increases(json!({"generation": 3}), json!({"generation": 4}), false)]
#[case::nothing_known(json!({}), json!({}), false)]
#[case::generation_lost(json!({"generation": 3}), json!({}), false)]
fn detects_replacement_by_uid_or_generation(
    #[case] old: Value,
    #[case] new: Value,
    #[case] replaced: bool,
) {
    let with = |metadata: Value| component_with("c", &json!({"metadata": metadata}));
    assert_eq!(with(old).is_replaced_by(&with(new)), replaced);
}

#[rstest]
#[case::label(json!({"metadata": {"labels": {"a": "b"}}}), true)]
#[case::typed(json!({"apiVersion": "dapr.io/v1alpha1", "kind": "Component"}), true)]
#[case::spec(json!({"spec": {"type": "x"}}), false)]
#[case::scopes(json!({"scopes": ["a"]}), false)]
#[case::secret(json!({"spec": {"metadata": [{"secretKeyRef": {"name": "s"}}]}}), false)]
fn metadata_only_changes_are_equivalent(#[case] fields: Value, #[case] same: bool) {
    let older = component_with("c", &json!({"metadata": {"labels": {"a": "a"}}}));
    assert_eq!(older.is_equivalent_to(&component_with("c", &fields)), same);
}

#[rstest]
#[case::unknown(json!({"creationTimestamp": null}), None)]
#[case::created(json!({"creationTimestamp": "2026-01-02T03:04:05Z"}), Some("2026-01-02T03:04:05Z"))]
#[case::changed(json!({"creationTimestamp": "2026-01-02T03:04:05Z", "managedFields": [
    {"manager": "a", "time": "2026-02-02T00:00:00Z"},
    {"manager": "b", "time": "2026-01-03T00:00:00Z"},
    {"manager": "c", "time": "2026-03-02T00:00:00Z", "subresource": "status"},
]}), Some("2026-02-02T00:00:00Z"))]
fn write_time_ignores_status_updates(#[case] metadata: Value, #[case] time: Option<&str>) {
    let resource = component_with("c", &json!({"metadata": metadata}));
    assert_eq!(resource.written(), time.map(|time| time.parse().unwrap()));
}

#[rstest]
#[case::status_update(1, 10, 20)]
#[case::changed_in_the_same_second(2, 10, 30)]
#[case::changed_later(2, 25, 30)]
#[case::operator_clock_is_behind(2, 40, 40)]
fn a_version_is_available_from_its_first_receipt(
    #[case] generation: i64,
    #[case] written: i64,
    #[case] expected: i64,
) {
    let at = |second| Timestamp::from_second(second).unwrap();
    let version = |generation, written| {
        let metadata = json!({"generation": generation, "creationTimestamp": at(written)});
        component_with("c", &json!({"metadata": metadata}))
    };
    let known = version(1, 10).received_at(at(20), None);
    let resource = version(generation, written).received_at(at(30), Some(&known));
    assert_eq!(resource.available_since(), Some(at(expected)));
}

#[test]
fn status_is_stored_separately() {
    let condition = json!({"type": "Valid", "status": "True"});
    let fields = json!({"status": {"conditions": [condition], "more": 1}});
    let resource = component_with("c", &fields);
    assert_eq!(resource.to_value().get("status"), None);
    assert_eq!(resource.conditions()[0].type_, "Valid");
}

#[test]
fn only_typed_json_adds_missing_type_fields() {
    let fields = json!({"apiVersion": "dapr.io/v1alpha1", "kind": "Component"});
    let untyped = component("c");
    let typed = component_with("c", &fields);
    assert_eq!(untyped.to_value().get("kind"), None);
    assert_eq!(typed.typed_json(), typed.json());
    let added: Value = serde_json::from_slice(&untyped.typed_json()).unwrap();
    assert_eq!(added, typed.to_value());
}

#[test]
fn preserves_unknown_json_fields() {
    let object = json!({
        "metadata": {"name": "c", "namespace": "n", "creationTimestamp": null},
        "spec": {"metadata": [{"name": "a", "value": {"deep": [1, 2.5, "<&>", null]}}]},
        "unknown": {"kept": true},
    });
    let resource = Resource::new(Kind::Component, object.clone()).unwrap();
    assert_eq!(resource.to_value(), object);
}

#[rstest]
#[case(json!({"metadata": {"name": "c"}}))]
#[case(json!({"metadata": {"namespace": "n"}}))]
#[case(json!("text"))]
fn rejects_objects_without_name_or_namespace(#[case] object: Value) {
    assert_eq!(Resource::new(Kind::Component, object), None);
}

#[test]
fn debug_shows_no_content() {
    let resource = component_with("c", &json!({"spec": {"metadata": [{"value": "hush"}]}}));
    assert_eq!(format!("{resource:?}"), "Component default/c");
}
