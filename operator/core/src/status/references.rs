//! Checks that each Component that a resource references exists in the resource's namespace.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use trilby_diagnostics::Reason;
use trilby_diagnostics::lint::{BUILT_IN_STORE, restricted_stores};
use trilby_model::Kind;

use crate::guards::{Protection, handlers, is_guard_type, is_secret_store};
use crate::resource::Resource;
use crate::secret_stores::secret_stores;

/// A pipeline handler for which daprd has no middleware.
pub(crate) struct SkippedHandler {
    pub(crate) name: String,
    /// True if the handler may authenticate or authorize requests.
    pub(crate) is_guard: bool,
    /// The field, the cause and the effect.
    pub(crate) text: String,
}

/// Returns a reason and a message for each Component reference in `resource` that has no match in
/// `components`. The message names the field that holds the reference.
pub fn missing_components(resource: &Resource, components: &[&Resource]) -> Vec<(Reason, String)> {
    // Parse lazily: most resources are Components, which have no references to check.
    let spec = || resource.to_value()["spec"].take();
    match resource.kind() {
        Kind::Configuration => {
            let spec = spec();
            let skipped = skipped_handlers(&spec, components).into_iter();
            skipped
                .map(|handler| (Reason::MiddlewareNotFound, handler.text))
                .chain(missing_stores(&spec, components))
                .collect()
        }
        Kind::Resiliency => missing_targets(&spec(), components),
        Kind::Subscription => Vec::from_iter(missing_pubsub(resource, &spec(), components)),
        _ => Vec::new(),
    }
}

fn missing_stores(spec: &Value, components: &[&Resource]) -> Vec<(Reason, String)> {
    let scopes = &spec["secrets"]["scopes"];
    let restricted: BTreeSet<_> = restricted_stores(scopes).map(|(_, name)| name).collect();
    let stores = components.iter().filter(|component| {
        restricted.contains(component.name()) && is_secret_store(&component.to_value()["spec"])
    });
    let existing: BTreeSet<_> = stores
        .map(|store| store.name())
        .chain([BUILT_IN_STORE])
        .collect();
    let missing = restricted_stores(scopes).filter(|(_, name)| !existing.contains(name));
    let texts = missing.map(|(index, name)| {
        format!(
            "spec.secrets.scopes[{index}].storeName: there is no secret store {name:?}, so this \
             scope protects no secret"
        )
    });
    texts
        .map(|text| (Reason::PolicyWithoutTarget, text))
        .collect()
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

/// Finds the handlers in a Configuration's `spec` for which daprd loads no Component with the same
/// name, type and version. daprd skips such handlers silently (Dapr: `pkg/middleware`).
pub(crate) fn skipped_handlers(spec: &Value, components: &[&Resource]) -> Vec<SkippedHandler> {
    let denied = spec["components"]["deny"].as_array().into_iter().flatten();
    let denied = denied.filter_map(Value::as_str);
    let denied: BTreeSet<_> = denied.map(|name| name.trim_end_matches("/v1")).collect();
    // A Component is parsed at most once, however many handlers name it.
    let known: BTreeMap<_, _> = components
        .iter()
        .map(|component| {
            let middleware = LazyCell::new(|| Middleware::read(component, components, &denied));
            (component.name(), middleware)
        })
        .collect();
    let skipped = handlers(spec).filter_map(|(pipeline, index, handler)| {
        let [name, type_] =
            ["name", "type"].map(|field| handler[field].as_str().unwrap_or_default());
        let named = known.get(name);
        let cause = match named.filter(|named| named.type_.as_deref() == Some(type_)) {
            None => format!("there is no Component {name:?} of type {type_:?} and version v1"),
            Some(_) if denied.contains(type_) => format!("spec.components.deny lists {type_:?}"),
            Some(named) if named.lacks_secret_store => {
                format!("the secret store of Component {name:?} is missing or denied")
            }
            Some(_) => return None,
        };
        let is_guard = is_guard_type(type_) || named.is_some_and(|named| named.is_guard);
        let effect = if is_guard {
            "requests would pass unchecked, and Trilby starts no sidecar"
        } else {
            "daprd skips this middleware"
        };
        Some(SkippedHandler {
            name: name.to_owned(),
            is_guard,
            text: format!("spec.{pipeline}.handlers[{index}]: {cause}, so {effect}"),
        })
    });
    skipped.collect()
}

/// The properties of a Component that determine whether a handler can use it.
struct Middleware {
    /// `None` unless the Component has the default version, which is the only one that a handler can
    /// reference.
    type_: Option<String>,
    is_guard: bool,
    lacks_secret_store: bool,
}

impl Middleware {
    fn read(component: &Resource, components: &[&Resource], denied: &BTreeSet<&str>) -> Self {
        let object = component.to_value();
        let [type_, version] =
            ["type", "version"].map(|field| object["spec"][field].as_str().unwrap_or_default());
        let is_denied = |store: &Resource| {
            let object = store.to_value();
            denied.contains(object["spec"]["type"].as_str().unwrap_or_default())
        };
        let stores = secret_stores(component, components);
        Self {
            type_: ["", "v1"].contains(&version).then(|| type_.to_owned()),
            is_guard: *component.protection() == Protection::Guard,
            lacks_secret_store: stores.is_none_or(|stores| stores.into_iter().any(is_denied)),
        }
    }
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

    fn denying(store: &str) -> Value {
        json!({"secrets": {"scopes": [{"storeName": store, "deniedSecrets": ["s"]}]}})
    }

    #[rstest]
    #[case::found(Kind::Configuration, json!({"httpPipeline": handler("a", "middleware.http.bearer")}), None)]
    #[case::no_name(Kind::Configuration, json!({"httpPipeline": handler("b", "middleware.http.bearer")}),
        Some((MiddlewareNotFound, "spec.httpPipeline.handlers[0]: there is no Component \"b\"")))]
    #[case::other_type(Kind::Configuration, json!({"appHttpPipeline": handler("a", "middleware.http.opa")}),
        Some((MiddlewareNotFound, "spec.appHttpPipeline.handlers[0]: ")))]
    #[case::other_version(Kind::Configuration, json!({"httpPipeline": handler("v2", "middleware.http.bearer")}),
        Some((MiddlewareNotFound, "spec.httpPipeline.handlers[0]: ")))]
    #[case::store(Kind::Configuration, denying("vault"), None)]
    #[case::not_a_store(Kind::Configuration, denying("a"),
        Some((PolicyWithoutTarget, "spec.secrets.scopes[0].storeName: there is no secret store \"a\"")))]
    #[case::built_in_store(Kind::Configuration, denying("kubernetes"), None)]
    #[case::no_store(Kind::Configuration, denying("b"),
        Some((PolicyWithoutTarget, "spec.secrets.scopes[0].storeName: there is no secret store \"b\"")))]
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
        let vault = component_with(
            "vault",
            &json!({"spec": {"type": "secretstores.local.env"}}),
        );
        let components = [middleware("a", "v1"), middleware("v2", "v2"), vault];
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
