//! Admission validation of Dapr resources. A resource that would prevent daprd from starting, or
//! whose protection would have no effect, is rejected. All other problems produce warnings, as do
//! workloads with an unusable mode or a misspelled annotation.

mod sharing;

use std::sync::Arc;

use serde_json::{Value, json};
use trilby_diagnostics::lint::{Effect, Problem, problems};
use trilby_model::Kind;
use trilby_sidecar::{misspelt, workload::pod_of};

use crate::access_policy::{REQUIRES_SINCE, first_requirement};
use crate::resource::Resource;
use crate::status::{changed_store, missing_components, removed_store, second_store};

pub use sharing::Sharing;

/// Maximum length of a warning, in bytes. The API server may truncate longer warnings.
const MAX_WARNING_BYTES: usize = 256;

/// Returns the response to an `AdmissionReview`, or `None` if the review has no request.
///
/// A problem that the old object already had does not cause a rejection, so unrelated updates still
/// succeed. `components` returns the Components of a namespace.
pub fn respond(
    mut review: Value,
    sharing: &Sharing<'_>,
    components: impl Fn(&str) -> Vec<Arc<Resource>>,
) -> Option<Value> {
    let request = review
        .as_object_mut()?
        .remove("request")
        .filter(Value::is_object)?;
    let found = object_problems(&request, "object");
    let before = object_problems(&request, "oldObject");
    let (fatal, tolerated): (Vec<Problem>, Vec<Problem>) = found
        .into_iter()
        .partition(|problem| problem.effect >= Effect::Fails && !before.contains(problem));
    let tolerated = tolerated.iter().map(ToString::to_string);
    let warnings = tolerated
        .chain(contextual_warnings(&request, &components))
        .chain(misspelled_annotations(&request))
        .map(warning)
        .chain(sharing::workload_warnings(
            &request,
            sharing.modes,
            &components,
        ))
        .chain(sharing::component_warnings(&request, sharing));
    let mut response = json!({
        "uid": request["uid"],
        "allowed": fatal.is_empty(),
        "warnings": warnings.collect::<Vec<_>>(),
    });
    if !fatal.is_empty() {
        let texts: Vec<String> = fatal.iter().map(ToString::to_string).collect();
        let texts = texts.join("; ");
        let effect = if fatal.iter().any(|problem| problem.effect == Effect::Fails) {
            "fail to start"
        } else {
            "run unprotected"
        };
        let message = format!("daprd would {effect} with this resource: {texts}");
        response["status"] = json!({"code": 422, "reason": "Invalid", "message": message});
    }
    review["response"] = response;
    Some(review)
}

fn misspelled_annotations(request: &Value) -> impl Iterator<Item = String> {
    let pod = pod_of(&request["object"], "").unwrap_or_default();
    let warnings = misspelt(&pod["metadata"]["annotations"]).into_iter();
    warnings.map(|warning| warning.to_string())
}

fn warning(mut text: String) -> String {
    text.truncate(text.floor_char_boundary(MAX_WARNING_BYTES));
    text
}

/// Returns the kind of the object under review. Returns `None` if it is not a Dapr resource or is
/// being deleted.
fn kind(request: &Value) -> Option<Kind> {
    let kind = &request["kind"];
    let metadata = &request["object"]["metadata"];
    if kind["group"] != trilby_crds::GROUP || !metadata["deletionTimestamp"].is_null() {
        return None;
    }
    let mut kinds = Kind::ALL.into_iter();
    kinds.find(|candidate| kind["kind"] == candidate.name())
}

/// Returns the problems of the object in `request[field]`. `field` is either `object` or
/// `oldObject`.
fn object_problems(request: &Value, field: &str) -> Vec<Problem> {
    let problems = kind(request).map(|kind| problems(kind.name(), &request[field]));
    problems.unwrap_or_default()
}

/// Returns warnings that depend on other resources in the namespace, on the old object or on the
/// version of the sidecars. These problems never cause a rejection, because the user may update the
/// other objects next.
fn contextual_warnings(
    request: &Value,
    components: impl Fn(&str) -> Vec<Arc<Resource>>,
) -> Vec<String> {
    let before = &request["oldObject"];
    let object = &request["object"];
    // An object that uses `generateName` has no name yet and cannot be compared with other
    // resources.
    let Some(resource) = kind(request).and_then(|kind| Resource::new(kind, object.clone())) else {
        return Vec::new();
    };
    let components = components(resource.namespace());
    let components: Vec<&Resource> = components.iter().map(|component| &**component).collect();
    let stores = second_store(&resource, &components).into_iter();
    let stores = stores.chain(removed_store(before, object));
    let stores = stores.chain(changed_store(before, object));
    let missing = missing_components(&resource, &components).into_iter();
    let missing = missing.map(|(_, text)| text);
    let requirement = first_requirement(&resource).map(|field| {
        format!(
            "{field}: sidecars older than {REQUIRES_SINCE} ignore this condition and allow the \
             operation without it; upgrade them first, and run `trilby check` to find them"
        )
    });
    stores
        .map(|problem| problem.to_string())
        .chain(missing)
        .chain(requirement)
        .chain(undefined_policy(&object["spec"]))
        .chain(workflow_metrics(&object["spec"]))
        .collect()
}

/// Returns a warning for the first policy that a target of a Resiliency names, but that the
/// Resiliency does not define. daprd merges the policies of all Resiliencies of an app.
fn undefined_policy(spec: &Value) -> Option<String> {
    let groups = spec["targets"].as_object()?.iter();
    let mut targets = groups.flat_map(|(group, targets)| {
        let targets = targets.as_object().into_iter().flatten();
        targets.map(move |(name, target)| (group, name, target))
    });
    targets.find_map(|(group, name, target)| {
        let uses = [target, &target["inbound"], &target["outbound"]];
        let (list, policy) = uses.into_iter().find_map(|names| undefined(spec, names))?;
        Some(format!(
            "spec.targets.{group}.{name}: {policy:?} is not in spec.policies.{list}; unless another \
             Resiliency of the app defines it, daprd applies no such policy"
        ))
    })
}

/// Returns the first policy in `names` that `spec` does not define, with the list that lacks it.
fn undefined<'a>(spec: &Value, names: &'a Value) -> Option<(&'static str, &'a str)> {
    let lists = [
        ("timeout", "timeouts"),
        ("retry", "retries"),
        ("circuitBreaker", "circuitBreakers"),
    ];
    lists.into_iter().find_map(|(field, list)| {
        let name = names[field].as_str()?;
        let needs_definition = !name.is_empty() && !name.starts_with("DaprBuiltIn");
        (needs_definition && spec["policies"][list][name].is_null()).then_some((list, name))
    })
}

/// Returns a warning if a Configuration has settings for workflow metrics.
fn workflow_metrics(spec: &Value) -> Option<String> {
    let mut fields = ["metric", "metrics"].into_iter();
    let field = fields.find(|field| spec[field]["workflow"].is_object())?;
    Some(format!(
        "spec.{field}.workflow: daprd 1.18 ignores this field"
    ))
}

#[cfg(test)]
mod large_inputs;

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;
    use crate::fixtures::{component_with, no_sharing};

    /// Returns the admission response for `object`. The namespace `default` already contains the
    /// actor state store `a`.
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
            let is_same_namespace = namespace == store.namespace();
            Vec::from_iter(is_same_namespace.then(|| Arc::new(store)))
        };
        let review = respond(review, &no_sharing(), components).unwrap();
        assert_eq!(review["kind"], "AdmissionReview");
        assert_eq!(review["response"]["uid"], "u");
        review["response"].clone()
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

    /// Checks the admission response for each object. `Err` expects a rejection, because the
    /// problem would prevent daprd from starting. `Ok` holds the start of the expected warning, or
    /// an empty string for no warning.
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
    #[case::being_deleted("Component", json!({
        "metadata": {"name": "c", "deletionTimestamp": "2026-01-01T00:00:00Z"}, "spec": {"type": "stat.redis"},
    }), json!(null), Ok(""))]
    #[case::ignored_field("Component", json!({
        "metadata": {"name": "c"}, "spec": {"type": "state.redis", "initTimeout": "ä".repeat(500)},
    }), json!(null), Ok("spec.initTimeout:"))]
    #[case::older_version("Subscription", json!({
        "apiVersion": "dapr.io/v1alpha1", "kind": "Subscription",
        "spec": {"pubsubname": "bus", "topic": "t", "route": ""},
    }), json!(null), Ok("spec.routes:"))]
    #[case::plain_text("Component", json!({"spec": {"type": "state.redis",
        "metadata": [{"name": "primaryEncryptionKey", "value": ""}]}}), json!(null), Err("would run unprotected"))]
    #[case::misspelled_annotation("Deployment",
        json!({"spec": {"template": {"metadata": {"annotations": {"trilby.dev/realy": "true"}}}}}),
        json!(null), Ok("trilby.dev/realy has no effect; did you mean trilby.dev/relay?"))]
    #[case::invalid_mode_without_shared_instances("Deployment",
        json!({"spec": {"template": {"metadata": {"annotations": {"trilby.dev/mode": "Sidecar"}}}}}),
        json!(null), Ok("trilby.dev/mode: \"Sidecar\" is not a valid mode"))]
    #[case::other_kind("Pod", component("stat.redis"), json!(null), Ok(""))]
    #[case::second_actor_store("Component", in_default("b", actor_store("old")), json!(null),
        Ok("spec.metadata: actorStateStore is true on both this Component and another one,"))]
    #[case::other_host(
        "Component",
        in_default("a", actor_store("new")),
        actor_store("old"),
        Ok("spec: running sidecars switch to this version of the actorStateStore")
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
    #[case::requirement("WorkflowAccessPolicy",
        in_default("p", json!({"spec": {"rules": [{"activities": [{}, {"requires": [{"name": "a"}]}]}]}})),
        json!(null), Ok("spec.rules[0].activities[1].requires: sidecars older than 1.19.0"))]
    #[case::no_requirement("WorkflowAccessPolicy",
        in_default("p", json!({"spec": {"rules": [{"workflows": [{"requires": []}]}]}})), json!(null), Ok(""))]
    #[case::workflow_metrics("Configuration",
        in_default("c", json!({"spec": {"metrics": {"workflow": {}}}})), json!(null), Ok("spec.metrics.workflow:"))]
    #[case::undefined_policy("Resiliency",
        in_default("r", json!({"spec": {"policies": {"timeouts": {"t": "1s"}},
            "targets": {"components": {"a": {"outbound": {"timeout": "t", "retry": "t"}}}}}})),
        json!(null), Ok("spec.targets.components.a: \"t\" is not in spec.policies.retries"))]
    #[case::defined_policies("Resiliency",
        in_default("r", json!({"spec": {"policies": {"timeouts": {"t": "1s"}},
            "targets": {"apps": {"a": {"timeout": "t", "retry": "DaprBuiltInServiceRetries"}}}}})),
        json!(null), Ok(""))]
    fn rejects_warns_or_admits_resource(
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
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let warning = warnings.first().map_or_default(text);
        assert!(warning.len() <= MAX_WARNING_BYTES);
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
    fn review_without_request_has_no_response(#[case] review: Value) {
        assert_eq!(respond(review, &no_sharing(), |_| Vec::new()), None);
    }
}
