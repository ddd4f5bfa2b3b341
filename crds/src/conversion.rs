//! Lossless conversion of Subscriptions between `v1alpha1` and `v2alpha1`.
//!
//! `v1alpha1` has a single route and no routing rules. Dapr drops the rules when converting to
//! `v1alpha1` (`pkg/apis/subscriptions/v2alpha1`). With Dapr, the rules are therefore lost if a
//! client reads a Subscription as `v1alpha1` and writes it back. Trilby keeps the rules in an
//! annotation instead. The API server allows a conversion webhook to change annotations.

use std::borrow::Cow;

use kube_core::Status;
use kube_core::conversion::{ConversionRequest, ConversionResponse};
use serde_json::{Map, Value, json};

/// An error converting an object to another API version.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum ConversionError {
    /// The object is not a Subscription of a supported version.
    #[error("failed to convert {kind} of {version}: not a Subscription of a supported version")]
    Unknown {
        /// Kind of the object.
        kind: String,
        /// Group and version of the object.
        version: String,
    },
    /// The target version is unknown, or the object already has that version.
    #[error("failed to convert Subscription from {from} to {to}: unsupported conversion")]
    NoSuchConversion {
        /// Group and version of the object.
        from: String,
        /// Requested group and version.
        to: String,
    },
}

const OLDER: &str = "dapr.io/v1alpha1";
const NEWER: &str = "dapr.io/v2alpha1";

/// Annotation on a `v1alpha1` Subscription that stores the `v2alpha1` routes as JSON.
const ROUTES: &str = "trilby.dev/routes";

/// Converts a Subscription to the API version `desired`.
///
/// # Errors
///
/// Returns an error if the object is not a Subscription of a supported version. Also returns an
/// error if `desired` is unknown or is already the object's version.
pub fn convert(mut object: Value, desired: &str) -> Result<Value, ConversionError> {
    let text = |field: &str| object[field].as_str().unwrap_or_default().to_owned();
    let kind = text("kind");
    let from = text("apiVersion");
    if kind != "Subscription" || ![OLDER, NEWER].contains(&from.as_str()) {
        return Err(ConversionError::Unknown {
            kind,
            version: from,
        });
    }
    match (from.as_str(), desired) {
        (OLDER, NEWER) => to_newer(&mut object),
        (NEWER, OLDER) => to_older(&mut object),
        _ => {
            return Err(ConversionError::NoSuchConversion {
                from,
                to: desired.to_owned(),
            });
        }
    }
    object["apiVersion"] = desired.into();
    Ok(object)
}

/// Returns the response to a `ConversionReview`, or `None` if the review has no valid request.
///
/// If any object cannot be converted, the whole request fails.
pub fn handle_review(review: Value) -> Option<Value> {
    // serde also reads a struct from an array, which would hide the objects from `embedded_json`.
    review["request"].as_object()?;
    let mut request = ConversionRequest::from_review(serde_json::from_value(review).ok()?).ok()?;
    let objects = std::mem::take(&mut request.objects).into_iter();
    let converted: Result<Vec<Value>, ConversionError> = objects
        .map(|object| convert(object, &request.desired_api_version))
        .collect();
    let response = ConversionResponse::for_request(request);
    let response = match converted {
        Ok(objects) => response.success(objects),
        Err(error) => response.failure(Status::failure(&error.to_string(), "Invalid")),
    };
    serde_json::to_value(response.into_review()).ok()
}

/// Returns the JSON texts in the annotations of a `ConversionReview` that [`handle_review`] may
/// parse. A limit on the review's memory must count them too.
pub fn embedded_json(review: &Value) -> impl Iterator<Item = &str> {
    let objects = review["request"]["objects"]
        .as_array()
        .into_iter()
        .flatten();
    let older = objects.filter(|object| object["apiVersion"] == OLDER);
    older.filter_map(|object| object["metadata"]["annotations"][ROUTES].as_str())
}

fn to_newer(object: &mut Value) {
    let kept = take_annotation(object).and_then(|text| serde_json::from_str(&text).ok());
    let Some(spec) = object.get_mut("spec").and_then(Value::as_object_mut) else {
        return;
    };
    let route = spec.remove("route").unwrap_or_else(|| "".into());
    let mut routes: Map<String, Value> = kept.unwrap_or_default();
    if routes.is_empty() || *default_of(&routes) != route {
        routes.insert("default".to_owned(), route);
    }
    spec.insert("routes".to_owned(), routes.into());
}

fn to_older(object: &mut Value) {
    take_annotation(object);
    let Some(spec) = object.get_mut("spec").and_then(Value::as_object_mut) else {
        return;
    };
    let routes = match spec.remove("routes") {
        Some(Value::Object(routes)) => routes,
        _ => Map::new(),
    };
    spec.insert("route".to_owned(), default_of(&routes).into_owned());
    if routes.keys().any(|key| key != "default") {
        annotate(object, &Value::Object(routes));
    }
}

/// Returns the default route, or an empty string if there is none.
fn default_of(routes: &Map<String, Value>) -> Cow<'_, Value> {
    let default = routes.get("default").map(Cow::Borrowed);
    default.unwrap_or_else(|| Cow::Owned("".into()))
}

fn annotate(object: &mut Value, routes: &Value) {
    let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut) else {
        return;
    };
    let annotations = metadata.entry("annotations").or_insert(Value::Null);
    if !annotations.is_object() {
        *annotations = json!({});
    }
    annotations[ROUTES] = routes.to_string().into();
}

/// Removes the routes annotation and returns its value. If no other annotations remain, also
/// removes the `annotations` map.
fn take_annotation(object: &mut Value) -> Option<String> {
    let metadata = object.get_mut("metadata")?.as_object_mut()?;
    let annotations = metadata.get_mut("annotations")?.as_object_mut()?;
    let taken = annotations.remove(ROUTES)?;
    if annotations.is_empty() {
        metadata.remove("annotations");
    }
    taken.as_str().map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rstest::rstest;

    use super::*;

    fn subscription(version: &str, spec: &Value) -> Value {
        json!({
            "apiVersion": version,
            "kind": "Subscription",
            "metadata": {"name": "s", "namespace": "shop", "annotations": {"a": "b"}},
            "spec": spec,
            "scopes": ["app"],
        })
    }

    #[rstest]
    #[case(OLDER, json!({"topic": "t", "route": "/t"}), json!({"topic": "t", "routes": {"default": "/t"}}))]
    #[case(OLDER, json!({"topic": "t"}), json!({"topic": "t", "routes": {"default": ""}}))]
    #[case(NEWER, json!({"routes": {"default": "/t"}}), json!({"route": "/t"}))]
    #[case(NEWER, json!({"routes": {}}), json!({"route": ""}))]
    #[case(NEWER, json!({"routes": null}), json!({"route": ""}))]
    fn preserves_default_route(#[case] from: &str, #[case] spec: Value, #[case] converted: Value) {
        let to = if from == OLDER { NEWER } else { OLDER };
        let object = convert(subscription(from, &spec), to).unwrap();
        assert_eq!(object, subscription(to, &converted));
    }

    fn with_rules() -> Value {
        let rules = json!([{"match": "true", "path": "/x"}]);
        subscription(
            NEWER,
            &json!({"topic": "t", "routes": {"default": "/t", "rules": rules}}),
        )
    }

    #[test]
    fn round_trip_preserves_rules_and_status() {
        let mut newer = with_rules();
        newer["status"] = json!({"conditions": [{"type": "Valid"}]});
        let older = convert(newer.clone(), OLDER).unwrap();
        assert_eq!(older["spec"], json!({"topic": "t", "route": "/t"}));
        assert_eq!(older["metadata"]["annotations"]["a"], "b");
        assert_eq!(older["status"], newer["status"]);
        assert_eq!(convert(older, NEWER).unwrap(), newer);
    }

    #[test]
    fn applies_changes_made_in_older_version() {
        let mut older = convert(with_rules(), OLDER).unwrap();
        older["spec"]["route"] = "/other".into();
        let newer = convert(older.clone(), NEWER).unwrap();
        let routes = json!({"default": "/other", "rules": [{"match": "true", "path": "/x"}]});
        assert_eq!(newer["spec"]["routes"], routes);
        older["metadata"]["annotations"] = json!({"a": "b"});
        let newer = convert(older, NEWER).unwrap();
        assert_eq!(newer["spec"]["routes"], json!({"default": "/other"}));
    }

    #[rstest]
    #[case(json!("no JSON"))]
    #[case(json!("[]"))]
    #[case(json!(7))]
    fn drops_malformed_annotation(#[case] text: Value) {
        let mut older = subscription(OLDER, &json!({"route": "/t"}));
        older["metadata"]["annotations"][ROUTES] = text;
        let expected = subscription(NEWER, &json!({"routes": {"default": "/t"}}));
        assert_eq!(convert(older, NEWER).unwrap(), expected);
    }

    #[rstest]
    #[case("Component", OLDER, NEWER)]
    #[case("Subscription", "dapr.io/v3", NEWER)]
    #[case("Subscription", NEWER, NEWER)]
    #[case("Subscription", NEWER, "dapr.io/v3")]
    fn rejects_unsupported_conversions(#[case] kind: &str, #[case] from: &str, #[case] to: &str) {
        assert!(convert(json!({"kind": kind, "apiVersion": from}), to).is_err());
    }

    /// Checks that the response lists the converted objects in their original order. If any object
    /// cannot be converted, the response must contain no objects.
    #[rstest]
    #[case(subscription(OLDER, &json!({"route": "/b"})), "Success")]
    #[case(json!({"kind": "Pod"}), "Failure")]
    fn response_preserves_object_order(#[case] second: Value, #[case] status: &str) {
        let objects = json!([subscription(OLDER, &json!({"route": "/a"})), second]);
        let request = json!({"uid": "u", "desiredAPIVersion": NEWER, "objects": objects});
        let types = json!({"apiVersion": "apiextensions.k8s.io/v1", "kind": "ConversionReview"});
        let mut review = types.clone();
        review["request"] = request;
        let mut reply = handle_review(review).unwrap();
        let response = reply.as_object_mut().unwrap().remove("response").unwrap();
        assert_eq!(reply, types);
        assert_eq!(
            (&response["uid"], &response["result"]["status"]),
            (&json!("u"), &json!(status))
        );
        let converted = response["convertedObjects"].as_array().unwrap();
        let paths: Vec<&Value> = converted
            .iter()
            .map(|object| &object["spec"]["routes"]["default"])
            .collect();
        assert_eq!(
            paths,
            ["/a", "/b"][..if status == "Success" { 2 } else { 0 }]
        );
    }

    #[rstest]
    #[case(json!({"kind": "ConversionReview"}))]
    #[case(json!({"request": null}))]
    #[case(json!("text"))]
    fn returns_none_for_review_without_request(#[case] review: Value) {
        assert_eq!(handle_review(review), None);
    }

    proptest! {
        #[test]
        fn round_trip_is_lossless(
            topic in ".*",
            default in prop::option::of(".*"),
            paths in prop::collection::vec(".*", 0..4),
            annotated in any::<bool>(),
        ) {
            let rules: Vec<Value> =
                paths.iter().map(|path| json!({"match": "m", "path": path})).collect();
            let mut routes = json!({});
            if let Some(default) = default {
                routes["default"] = default.into();
            }
            if !rules.is_empty() {
                routes["rules"] = rules.into();
            } else if routes["default"].is_null() {
                routes["default"] = "".into();
            }
            let spec = json!({"pubsubname": "bus", "topic": topic, "routes": routes});
            let mut before = subscription(NEWER, &spec);
            if !annotated {
                before["metadata"].as_object_mut().unwrap().remove("annotations");
            }
            let older = convert(before.clone(), OLDER).unwrap();
            prop_assert!(older["spec"].get("routes").is_none());
            prop_assert_eq!(convert(older, NEWER).unwrap(), before);
        }
    }
}
