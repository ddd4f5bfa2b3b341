//! Tests Trilby's own kinds against the frozen samples of `v1alpha1` (docs/reference/formats.md). Each
//! sample has an object that sets every field, and the CRD without its descriptions.

use std::fs;

use rstest::rstest;
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, json};
use trilby_crds::{
    api_key::ApiKey,
    shared_instance::SharedInstance,
    sidecar_rollout::SidecarRollout,
    update::{CrdPlan, plan},
};

fn sample(name: &str) -> Value {
    let file = format!("tests/samples/v1alpha1-d18fd350/{name}.json");
    serde_json::from_slice(&fs::read(file).unwrap()).unwrap()
}

fn current_crd(plural: &str) -> Value {
    let mut all = trilby_crds::definitions("dapr-system").unwrap().into_iter();
    json!(all.find(|crd| crd.spec.names.plural == plural).unwrap())
}

fn round_trip<K: Serialize + DeserializeOwned>(object: &Value) -> Value {
    json!(K::deserialize(object).unwrap())
}

#[rstest]
#[case("apikeys", round_trip::<ApiKey>)]
#[case("sharedinstances", round_trip::<SharedInstance>)]
#[case("sidecarrollouts", round_trip::<SidecarRollout>)]
fn stored_objects_keep_every_field(#[case] plural: &str, #[case] read: fn(&Value) -> Value) {
    let stored = sample(plural);
    let written = read(&stored);
    for part in ["metadata", "spec", "status"] {
        assert_eq!(written[part], stored[part], "{part}");
    }
}

/// Fails if the version of the CRDs has not risen, or if a field or an enum value is gone.
#[rstest]
fn operator_replaces_the_released_crd(
    #[values("apikeys", "sharedinstances", "sidecarrollouts")] plural: &str,
) {
    let released = sample(&format!("{plural}.crd"));
    let current = current_crd(plural);
    assert_eq!(plan(Some(&released), &current), CrdPlan::Apply);
    assert_eq!(plan(Some(&current), &released), CrdPlan::Keep, "rollback");
}

#[rstest]
fn schema_keeps_its_types_and_requires_no_new_field(
    #[values("apikeys", "sharedinstances", "sidecarrollouts")] plural: &str,
) {
    let schema = |crd: &Value| crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"].clone();
    let released = schema(&sample(&format!("{plural}.crd")));
    assert_compatible(&released, &schema(&current_crd(plural)), plural);
}

fn assert_compatible(released: &Value, current: &Value, path: &str) {
    assert_eq!(current["type"], released["type"], "{path}");
    let required = |schema: &Value| schema["required"].as_array().cloned().unwrap_or_default();
    for name in required(current) {
        assert!(required(released).contains(&name), "{path} requires {name}");
    }
    for (name, field) in released["properties"].as_object().into_iter().flatten() {
        assert_compatible(
            field,
            &current["properties"][name],
            &format!("{path}.{name}"),
        );
    }
    for keyword in ["items", "additionalProperties"] {
        if released[keyword].is_object() {
            assert_compatible(&released[keyword], &current[keyword], path);
        }
    }
}
