//! Fuzzes the conversion of Subscriptions between `v1alpha1` and `v2alpha1`.
//!
//! The input is the body of a `ConversionReview` request.

use serde_json::Value;
use trilby_crds::{
    conversion::{convert, handle_review},
    subscription::{SubscriptionSpec, SubscriptionV1Spec},
};

const V1: &str = "dapr.io/v1alpha1";
const V2: &str = "dapr.io/v2alpha1";

pub(crate) fn check(input: &[u8]) {
    let Ok(review) = serde_json::from_slice::<Value>(input) else {
        return;
    };
    let Some(reply) = handle_review(review.clone()) else {
        return;
    };
    let objects = |list: &Value| list.as_array().cloned().unwrap_or_default();
    let sent = objects(&review["request"]["objects"]);
    let converted = objects(&reply["response"]["convertedObjects"]);
    assert!(converted.is_empty() || converted.len() == sent.len());
    for (before, after) in sent.iter().zip(&converted) {
        assert_eq!(after["apiVersion"], review["request"]["desiredAPIVersion"]);
        if is_valid(before) {
            check_conversion(before, after);
        }
    }
}

/// Checks that a valid object stays valid and that a round trip loses nothing. The API server
/// stores the result of a conversion without validating it.
fn check_conversion(before: &Value, after: &Value) {
    assert!(is_valid(after), "{after} does not match its schema");
    assert_eq!(unversioned(before), unversioned(after));
    let back = convert(after.clone(), before["apiVersion"].as_str().unwrap()).unwrap();
    assert_eq!(routes(before), routes(&back));
}

/// Returns true if the object has metadata and its field types match the schema of its API version.
fn is_valid(object: &Value) -> bool {
    let spec = object["spec"].clone();
    let routes = &spec["routes"];
    let mut rules = routes["rules"].as_array().into_iter().flatten();
    // Serde also reads a struct from an array, which no schema allows.
    let has_objects = spec.is_object() && !routes.is_array() && rules.all(Value::is_object);
    let has_types = match object["apiVersion"].as_str() {
        Some(V1) => routes.is_null() && serde_json::from_value::<SubscriptionV1Spec>(spec).is_ok(),
        Some(V2) => {
            spec["route"].is_null() && serde_json::from_value::<SubscriptionSpec>(spec).is_ok()
        }
        _ => false,
    };
    object["metadata"].is_object() && has_objects && has_types
}

/// Returns all routing strings of a Subscription. `v1alpha1` has a single path. `v2alpha1` has a
/// default path, plus a condition and a path for each rule.
fn routes(object: &Value) -> Vec<&str> {
    let spec = &object["spec"];
    let rules = spec["routes"]["rules"].as_array().into_iter().flatten();
    let rules = rules.flat_map(|rule| [&rule["match"], &rule["path"]]);
    let all = [&spec["route"], &spec["routes"]["default"]]
        .into_iter()
        .chain(rules);
    all.map(|text| text.as_str().unwrap_or_default()).collect()
}

/// Returns a copy of the object, omitting the fields that a conversion may change.
fn unversioned(object: &Value) -> Value {
    let mut object = object.clone();
    let annotations = object["metadata"]["annotations"].take();
    let mut annotations = annotations.as_object().cloned().unwrap_or_default();
    annotations.remove("trilby.dev/routes");
    object["metadata"]["annotations"] = annotations.into();
    object["apiVersion"] = Value::Null;
    object["spec"]["route"] = Value::Null;
    object["spec"]["routes"] = Value::Null;
    object
}
