//! Checks that each Component that a resource references exists in the resource's namespace.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use trilby_diagnostics::Reason;
use trilby_model::Kind;

use crate::resource::Resource;

/// The fields of a Configuration that list middleware.
const PIPELINES: [&str; 2] = ["httpPipeline", "appHttpPipeline"];

/// Returns true if a pipeline of `configuration` has a handler with the name of `component`.
pub fn uses_middleware(configuration: &Resource, component: &Resource) -> bool {
    let spec = &configuration.to_value()["spec"];
    let pipelines = PIPELINES.iter();
    let mut handlers = pipelines
        .filter_map(|pipeline| spec[pipeline]["handlers"].as_array())
        .flatten();
    handlers.any(|handler| handler["name"] == component.name())
}

/// Returns a reason and a message for each Component reference in `resource` that has no match in
/// `components`. The message names the field that holds the reference.
pub fn missing_components(resource: &Resource, components: &[&Resource]) -> Vec<(Reason, String)> {
    // Parse lazily: most resources are Components, which have no references to check.
    let spec = || resource.to_value()["spec"].take();
    match resource.kind() {
        Kind::Configuration => missing_middleware(&spec(), components),
        Kind::Resiliency => missing_targets(&spec(), components),
        Kind::Subscription => Vec::from_iter(missing_pubsub(resource, &spec(), components)),
        _ => Vec::new(),
    }
}

fn missing_targets(spec: &Value, components: &[&Resource]) -> Vec<(Reason, String)> {
    let targets = spec["targets"]["components"].as_object().into_iter();
    let names = targets.flat_map(|targets| targets.keys());
    let existing: BTreeSet<_> = components.iter().copied().map(Resource::name).collect();
    let missing = names.filter(|name| !existing.contains(name.as_str()));
    let texts =
        missing.map(|name| format!("spec.targets.components: there is no Component {name:?}"));
    texts
        .map(|text| (Reason::PolicyWithoutTarget, text))
        .collect()
}

fn missing_pubsub(
    subscription: &Resource,
    spec: &Value,
    all: &[&Resource],
) -> Option<(Reason, String)> {
    let name = spec["pubsubname"]
        .as_str()
        .filter(|name| !name.is_empty())?;
    let text = if let Some(pubsub) = all.iter().find(|component| component.name() == name) {
        let allowed: BTreeSet<_> = pubsub.scopes().iter().collect();
        let mut apps = subscription.scopes().iter();
        let app = apps.find(|app| !allowed.is_empty() && !allowed.contains(app))?;
        format!("scopes: app {app} is not in the scopes of Component {name:?}")
    } else {
        format!("spec.pubsubname: there is no Component {name:?}")
    };
    Some((Reason::PubsubNotFound, text))
}

/// Finds pipeline handlers for which no Component has the same name, type and version. Sidecars
/// skip such handlers silently (Dapr: `pkg/middleware`). A Configuration can only reference the
/// default version of a Component.
fn missing_middleware(spec: &Value, components: &[&Resource]) -> Vec<(Reason, String)> {
    // A Component is parsed at most once, however many handlers name it.
    let types: BTreeMap<_, _> = components
        .iter()
        .map(|component| (component.name(), LazyCell::new(|| handler_type(component))))
        .collect();
    let is_loaded = |handler: &Value| {
        let known = handler["name"].as_str().and_then(|name| types.get(name));
        known.is_some_and(|known| known.as_ref() == Some(&handler["type"]))
    };
    let mut missing = Vec::new();
    for pipeline in PIPELINES {
        let handlers = spec[pipeline]["handlers"].as_array().into_iter().flatten();
        for (index, handler) in handlers
            .enumerate()
            .filter(|(_, handler)| !is_loaded(handler))
        {
            let text = format!(
                "spec.{pipeline}.handlers[{index}]: there is no Component {} of type {} and \
                 version v1, so daprd skips this middleware and requests pass unchecked",
                handler["name"], handler["type"]
            );
            missing.push((Reason::MiddlewareNotFound, text));
        }
    }
    missing
}

/// Returns the type with which a handler can reference the Component. Returns `None` unless the
/// Component has the default version.
fn handler_type(component: &Resource) -> Option<Value> {
    let spec = &component.to_value()["spec"];
    let version = spec["version"].as_str().unwrap_or_default();
    ["", "v1"].contains(&version).then(|| spec["type"].clone())
}

#[cfg(test)]
mod tests {
    use Reason::{MiddlewareNotFound, PolicyWithoutTarget, PubsubNotFound};
    use rstest::rstest;
    use serde_json::json;

    use super::*;
    use crate::fixtures::component_with;

    fn handler(name: &str, kind: &str) -> Value {
        json!({"handlers": [{"name": name, "type": kind}]})
    }

    #[rstest]
    #[case::found(Kind::Configuration, json!({"httpPipeline": handler("a", "middleware.http.bearer")}), None)]
    #[case::no_name(Kind::Configuration, json!({"httpPipeline": handler("b", "middleware.http.bearer")}),
        Some((MiddlewareNotFound, "spec.httpPipeline.handlers[0]: there is no Component \"b\"")))]
    #[case::other_type(Kind::Configuration, json!({"appHttpPipeline": handler("a", "middleware.http.opa")}),
        Some((MiddlewareNotFound, "spec.appHttpPipeline.handlers[0]: ")))]
    #[case::other_version(Kind::Configuration, json!({"httpPipeline": handler("v2", "middleware.http.bearer")}),
        Some((MiddlewareNotFound, "spec.httpPipeline.handlers[0]: ")))]
    #[case::broker(Kind::Subscription, json!({"pubsubname": "a"}), None)]
    #[case::no_broker(Kind::Subscription, json!({"pubsubname": "b"}),
        Some((PubsubNotFound, "spec.pubsubname: there is no Component \"b\"")))]
    #[case::broker_scoped_to_other_app(Kind::Subscription, json!({"pubsubname": "v2"}),
        Some((PubsubNotFound, "scopes: app a is not in the scopes of Component \"v2\"")))]
    #[case::target(Kind::Resiliency, json!({"targets": {"components": {"a": {}}, "apps": {"b": {}}}}), None)]
    #[case::no_target(Kind::Resiliency, json!({"targets": {"components": {"b": {}}}}),
        Some((PolicyWithoutTarget, "spec.targets.components: there is no Component \"b\"")))]
    fn reports_missing_referenced_components(
        #[case] kind: Kind,
        #[case] spec: Value,
        #[case] expected: Option<(Reason, &str)>,
    ) {
        let middleware = |name, version| {
            let spec = json!({"type": "middleware.http.bearer", "version": version});
            component_with(name, &json!({"spec": spec, "scopes": [name]}))
        };
        let components = [middleware("a", "v1"), middleware("v2", "v2")];
        let object = json!({"metadata": {"name": "r", "namespace": "default"}, "spec": spec, "scopes": ["a"]});
        let resource = Resource::new(kind, object).unwrap();
        let missing = missing_components(&resource, &components.each_ref());
        assert_eq!(
            missing.len(),
            usize::from(expected.is_some()),
            "{missing:?}"
        );
        for ((reason, text), expected) in missing.iter().zip(expected) {
            assert!(
                *reason == expected.0 && text.starts_with(expected.1),
                "{text}"
            );
        }
    }
}
