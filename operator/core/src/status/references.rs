//! Components that other resources name, and their namespace must have.

use serde_json::Value;
use trilby_diagnostics::Reason;
use trilby_model::Kind;

use crate::resource::Resource;

/// What a resource names that is none of the Components of its namespace: what that is called, and a text
/// with the field and the effect.
pub fn missing_components(resource: &Resource, components: &[&Resource]) -> Vec<(Reason, String)> {
    // Most resources are Components, which need not be read for this.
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
    let names = targets.flat_map(|it| it.keys());
    let missing = names.filter(|name| components.iter().all(|it| it.name() != *name));
    let texts = missing.map(|it| format!("spec.targets.components: there is no Component {it:?}"));
    texts.map(|it| (Reason::PolicyWithoutTarget, it)).collect()
}

fn missing_pubsub(of: &Resource, spec: &Value, all: &[&Resource]) -> Option<(Reason, String)> {
    let name = spec["pubsubname"].as_str().filter(|it| !it.is_empty())?;
    let text = if let Some(pubsub) = all.iter().find(|it| it.name() == name) {
        let app = of.scopes().iter().find(|app| !pubsub.is_visible_to(app))?;
        format!("scopes: app {app} is not in the scopes of Component {name:?}")
    } else {
        format!("spec.pubsubname: there is no Component {name:?}")
    };
    Some((Reason::PubsubNotFound, text))
}

/// Sidecars pass over a handler that is no Component of its name, type and version, and say nothing (Dapr:
/// `pkg/middleware`). A Configuration can't name a version other than the default.
fn missing_middleware(spec: &Value, components: &[&Resource]) -> Vec<(Reason, String)> {
    let is_loaded = |handler: &Value| {
        let mut named = components.iter().filter(|it| handler["name"] == it.name());
        named.any(|component| {
            let component = &component.to_value()["spec"];
            let version = component["version"].as_str().unwrap_or_default();
            component["type"] == handler["type"] && ["", "v1"].contains(&version)
        })
    };
    let mut missing = Vec::new();
    for pipeline in ["httpPipeline", "appHttpPipeline"] {
        let handlers = spec[pipeline]["handlers"].as_array().into_iter().flatten();
        for (index, handler) in handlers.enumerate().filter(|(_, it)| !is_loaded(it)) {
            let text = format!(
                "spec.{pipeline}.handlers[{index}]: there is no Component {} of type {} and version v1, so \
                 daprd leaves it out, and calls pass unchecked",
                handler["name"], handler["type"]
            );
            missing.push((Reason::MiddlewareNotFound, text));
        }
    }
    missing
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
    #[case::there(Kind::Configuration, json!({"httpPipeline": handler("a", "middleware.http.bearer")}), None)]
    #[case::no_name(Kind::Configuration, json!({"httpPipeline": handler("b", "middleware.http.bearer")}),
        Some((MiddlewareNotFound, "spec.httpPipeline.handlers[0]: there is no Component \"b\"")))]
    #[case::other_type(Kind::Configuration, json!({"appHttpPipeline": handler("a", "middleware.http.opa")}),
        Some((MiddlewareNotFound, "spec.appHttpPipeline.handlers[0]: ")))]
    #[case::other_version(Kind::Configuration, json!({"httpPipeline": handler("v2", "middleware.http.bearer")}),
        Some((MiddlewareNotFound, "spec.httpPipeline.handlers[0]: ")))]
    #[case::broker(Kind::Subscription, json!({"pubsubname": "a"}), None)]
    #[case::no_broker(Kind::Subscription, json!({"pubsubname": "b"}),
        Some((PubsubNotFound, "spec.pubsubname: there is no Component \"b\"")))]
    #[case::broker_of_others(Kind::Subscription, json!({"pubsubname": "v2"}),
        Some((PubsubNotFound, "scopes: app a is not in the scopes of Component \"v2\"")))]
    #[case::target(Kind::Resiliency, json!({"targets": {"components": {"a": {}}, "apps": {"b": {}}}}), None)]
    #[case::no_target(Kind::Resiliency, json!({"targets": {"components": {"b": {}}}}),
        Some((PolicyWithoutTarget, "spec.targets.components: there is no Component \"b\"")))]
    fn what_is_named_must_be_there(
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
