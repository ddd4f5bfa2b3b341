//! Decides which Components of an `OpenFunction` revision must outlive their deletion.
//!
//! Kubernetes deletes the Components of a revision in any order. If daprd unloads an output before a
//! trigger, the running events fail, and the function or its broker discards them. daprd finishes the
//! running events when it unloads a trigger, so it is enough to unload the triggers first.

use std::{collections::BTreeMap, time::Duration};

use k8s_openapi::api::core::v1::Pod;
use serde::Deserialize;
use trilby_model::{
    Kind,
    shared::{FUNCTION_CONTEXT, SERVING},
};

use crate::{resource::Resource, status::is_actor_store};

/// How long sidecars keep a deleted output. daprd waits up to 30 s for the running events of a trigger
/// (Dapr: `pkg/runtime/subscription/subscription.go`).
pub const OUTPUT_RETENTION: Duration = Duration::from_secs(35);

/// The Components of a function, by role (`OpenFunction`: `pkg/core/serving/common/common.go`).
#[derive(Default, Deserialize)]
#[serde(default)]
struct Context {
    inputs: BTreeMap<String, Reference>,
    outputs: BTreeMap<String, Reference>,
    states: BTreeMap<String, Reference>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Reference {
    component_name: String,
}

/// Returns the label selector for the pods of the revision that owns `resource`, or `None` if the
/// resource is not a Component of a revision.
///
/// Also returns `None` for an actor state store. A daprd that starts with those of two revisions exits.
pub fn revision_selector(resource: &Resource) -> Option<String> {
    if resource.kind() != Kind::Component {
        return None;
    }
    let object = resource.to_value();
    let revision = object["metadata"]["labels"][SERVING].as_str()?;
    (!is_actor_store(resource)).then(|| format!("{SERVING}={revision}"))
}

/// Returns true if the function in `pod` writes to the Component, and gets no events from it.
pub fn is_output_of(pod: &Pod, component: &str) -> bool {
    let containers = pod.spec.iter().flat_map(|spec| &spec.containers);
    let names = |role: &BTreeMap<String, Reference>| {
        let mut references = role.values();
        references.any(|reference| reference.component_name == component)
    };
    containers
        .flat_map(|container| container.env.iter().flatten())
        .filter(|variable| variable.name == FUNCTION_CONTEXT)
        .filter_map(|variable| serde_json::from_str::<Context>(variable.value.as_ref()?).ok())
        .any(|context| {
            (names(&context.outputs) || names(&context.states)) && !names(&context.inputs)
        })
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;
    use crate::fixtures::component_with;

    #[rstest]
    #[case::of_revision(SERVING, "false", Some("openfunction.io/serving=one"))]
    #[case::actor_store(SERVING, "true", None)]
    #[case::of_no_revision("app", "false", None)]
    fn label_identifies_the_revision(
        #[case] label: &str,
        #[case] has_actors: &str,
        #[case] expected: Option<&str>,
    ) {
        let metadata = json!([{"name": "actorStateStore", "value": has_actors}]);
        let spec = json!({"type": "state.redis", "metadata": metadata});
        let fields = json!({"metadata": {"labels": {label: "one"}}, "spec": spec});
        let selector = revision_selector(&component_with("store", &fields));
        assert_eq!(selector.as_deref(), expected);
    }

    #[rstest]
    #[case::output("ledger", true)]
    #[case::state_store("carts", true)]
    #[case::trigger("cron", false)]
    #[case::trigger_and_output("broker", false)]
    #[case::unused("other", false)]
    fn role_in_the_context_identifies_an_output(#[case] component: &str, #[case] expected: bool) {
        let named = |name| json!({"componentName": name});
        let context = json!({
            "inputs": {"a": named("cron"), "b": named("broker")},
            "outputs": {"c": named("ledger"), "d": named("broker")},
            "states": {"e": named("carts")},
        });
        let env = json!([{"name": "FUNC_CONTEXT", "value": context.to_string()}]);
        let pod = json!({"spec": {"containers": [{"name": "function", "env": env}]}});
        let pod = serde_json::from_value(pod).unwrap();
        assert_eq!(is_output_of(&pod, component), expected);
    }
}
