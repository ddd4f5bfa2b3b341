//! The answer to a review of a resource before it is stored: a refusal of what daprd would not
//! start with, a warning for all else.

use std::sync::Arc;

use serde_json::{Value, json};
use trilby_diagnostics::lint::{Effect, Problem, problems};
use trilby_model::Kind;

use crate::resource::Resource;
use crate::status::{kept_store, missing_components, second_store};

/// API servers cut warnings that are longer, in bytes.
const LONGEST_WARNING: usize = 256;

/// The answer to an `AdmissionReview`; none if it holds no request. What was wrong before is no
/// reason to refuse a change of something else. `components` are those of a namespace.
pub fn answer(mut review: Value, components: impl Fn(&str) -> Vec<Arc<Resource>>) -> Option<Value> {
    let request = review
        .as_object_mut()?
        .remove("request")
        .filter(Value::is_object)?;
    let found = found(&request, "object");
    let before = self::found(&request, "oldObject");
    let (refused, tolerated): (Vec<Problem>, Vec<Problem>) = found
        .into_iter()
        .partition(|problem| problem.effect == Effect::Fails && !before.contains(problem));
    let tolerated = tolerated.iter().map(ToString::to_string);
    let warnings = tolerated.chain(found_beside(&request, components));
    let mut response = json!({
        "uid": request["uid"],
        "allowed": refused.is_empty(),
        "warnings": warnings.map(warning).collect::<Vec<_>>(),
    });
    if !refused.is_empty() {
        let texts: Vec<String> = refused.iter().map(ToString::to_string).collect();
        let texts = texts.join("; ");
        let message = format!("daprd would fail to start with this resource: {texts}");
        response["status"] = json!({"code": 422, "reason": "Invalid", "message": message});
    }
    review["response"] = response;
    Some(review)
}

fn warning(mut text: String) -> String {
    text.truncate(text.floor_char_boundary(LONGEST_WARNING));
    text
}

/// The kind of a request; none if it is not Dapr's, or the object is on its way out.
fn kind(request: &Value) -> Option<Kind> {
    let (kind, metadata) = (&request["kind"], &request["object"]["metadata"]);
    let is_judged = kind["group"] == trilby_crds::GROUP && metadata["deletionTimestamp"].is_null();
    let mut kinds = Kind::ALL.into_iter().filter(|_| is_judged);
    kinds.find(|it| kind["kind"] == it.name())
}

/// What is wrong with one of the objects of a request by itself.
fn found(request: &Value, which: &str) -> Vec<Problem> {
    let problems = kind(request).map(|kind| problems(kind.name(), &request[which]));
    problems.unwrap_or_default()
}

/// What is wrong with an object beside those that are there. Nothing is refused for that: they may change next.
fn found_beside(request: &Value, components: impl Fn(&str) -> Vec<Arc<Resource>>) -> Vec<String> {
    let (before, object) = (&request["oldObject"], &request["object"]);
    // One whose name is yet to be made has no others beside it.
    let Some(resource) = kind(request).and_then(|kind| Resource::new(kind, object.clone())) else {
        return Vec::new();
    };
    let components = components(resource.namespace());
    let components: Vec<&Resource> = components.iter().map(|it| &**it).collect();
    let stores = second_store(&resource, &components).into_iter();
    let stores = stores.chain(kept_store(before, object));
    let missing = missing_components(&resource, &components).into_iter();
    let missing = missing.map(|(_, text)| text);
    stores.map(|it| it.to_string()).chain(missing).collect()
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;
    use crate::fixtures::component_with;

    /// The answer beside an actor state store `a` in the namespace `default`.
    fn review(kind: &str, object: &Value, old: &Value) -> Value {
        let review = json!({
            "apiVersion": "admission.k8s.io/v1",
            "kind": "AdmissionReview",
            "request": {
                "uid": "u",
                "kind": {"group": "dapr.io", "kind": kind},
                "object": object,
                "oldObject": old,
            },
        });
        let components = |namespace: &str| {
            let store = component_with("a", &actor_store("old"));
            let is_near = namespace == store.namespace();
            Vec::from_iter(is_near.then(|| Arc::new(store)))
        };
        let answer = answer(review, components).unwrap();
        assert_eq!(answer["kind"], "AdmissionReview");
        assert_eq!(answer["response"]["uid"], "u");
        answer["response"].clone()
    }

    fn actor_store(host: &str) -> Value {
        let entry = |name, value| json!({"name": name, "value": value});
        let metadata = [entry("redisHost", host), entry("actorStateStore", "true")];
        json!({"spec": {"type": "state.redis", "metadata": metadata}})
    }

    fn component(kind: &str) -> Value {
        json!({"metadata": {"name": "c"}, "spec": {"type": kind}})
    }

    fn in_default(name: &str, mut object: Value) -> Value {
        object["metadata"] = json!({"name": name, "namespace": "default"});
        object
    }

    /// A refusal says what would keep daprd from starting, a warning all else.
    #[rstest]
    #[case::fault("Component", component("stat.redis"), json!(null), Err("spec.type: \"stat.redis\""))]
    #[case::same_fault_before(
        "Component",
        component("stat.redis"),
        component("stat.redis"),
        Ok("spec.type:")
    )]
    #[case::other_fault_before(
        "Component",
        component("stat.redis"),
        component("sate.redis"),
        Err("spec.type:")
    )]
    #[case::no_fault_before(
        "Component",
        component("stat.redis"),
        component("state.redis"),
        Err("spec.type:")
    )]
    #[case::on_its_way_out("Component", json!({
        "metadata": {"name": "c", "deletionTimestamp": "2026-01-01T00:00:00Z"}, "spec": {"type": "stat.redis"},
    }), json!(null), Ok(""))]
    #[case::used_in_part("Component", json!({
        "metadata": {"name": "c"}, "spec": {"type": "state.redis", "initTimeout": "ä".repeat(500)},
    }), json!(null), Ok("spec.initTimeout:"))]
    #[case::older_version("Subscription", json!({
        "apiVersion": "dapr.io/v1alpha1", "kind": "Subscription",
        "spec": {"pubsubname": "bus", "topic": "t", "route": ""},
    }), json!(null), Ok("spec.routes:"))]
    #[case::other_kind("Pod", component("stat.redis"), json!(null), Ok(""))]
    #[case::second_actor_store("Component", in_default("b", actor_store("old")), json!(null),
        Ok("spec.metadata: actorStateStore is true here"))]
    #[case::other_host(
        "Component",
        in_default("a", actor_store("new")),
        actor_store("old"),
        Ok("spec: running sidecars keep the actorStateStore")
    )]
    #[case::same_host(
        "Component",
        in_default("a", actor_store("old")),
        actor_store("old"),
        Ok("")
    )]
    #[case::no_middleware("Configuration",
        in_default("c", json!({"spec": {"httpPipeline": {"handlers": [{"name": "x"}]}}})), json!(null),
        Ok("spec.httpPipeline.handlers[0]: there is no Component \"x\""))]
    fn a_resource_is_refused_warned_of_or_let_through(
        #[case] kind: &str,
        #[case] object: Value,
        #[case] old: Value,
        #[case] expected: Result<&str, &str>,
    ) {
        let response = review(kind, &object, &old);
        assert_eq!(response["allowed"], expected.is_ok());
        let warnings = response["warnings"].as_array().unwrap();
        let is_warning = expected.is_ok_and(|text| !text.is_empty());
        assert_eq!(warnings.len(), usize::from(is_warning), "{warnings:?}");
        let text = |it: &Value| it.as_str().unwrap_or_default().to_owned();
        let warning = warnings.first().map(text).unwrap_or_default();
        assert!(warning.len() <= LONGEST_WARNING);
        match expected {
            Ok(start) => assert!(warning.starts_with(start), "{warning}"),
            Err(part) => {
                assert_eq!(response["status"]["code"], 422);
                let message = text(&response["status"]["message"]);
                assert!(message.contains(part), "{message}");
            }
        }
    }

    #[rstest]
    #[case(json!({}))]
    #[case(json!({"request": 1}))]
    #[case(json!([]))]
    fn a_review_without_a_request_has_no_answer(#[case] review: Value) {
        assert_eq!(answer(review, |_| Vec::new()), None);
    }
}
