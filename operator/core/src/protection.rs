//! Finds the resources with which daprd would run without the protection that they ask for.
//!
//! daprd skips a missing encryption key and missing middleware without an error.

use serde_json::Value;
use trilby_diagnostics::lint::is_encryption_key;
use trilby_model::Kind;
use trilby_sidecar::NO_BUILT_IN_STORE;

pub use crate::guards::Protection;
use crate::resource::Resource;
use crate::secrets::foreign_store;
use crate::status::{has_secret_store, skipped_handlers};

const BUILT_IN_STORE: &str = "kubernetes";

/// An encryption key that daprd rejects, because it is not hexadecimal.
const INVALID_KEY: &str = "not found in the secret store";

/// Returns the cause if a sidecar with `configuration` would run unprotected. `components` are those
/// in the app's scope.
pub fn exposure(configuration: &Resource, components: &[&Resource]) -> Option<String> {
    match configuration.protection() {
        Protection::Ineffective(cause) => Some(cause.to_string()),
        Protection::Pipeline => {
            let skipped = skipped_handlers(&configuration.to_value()["spec"], components);
            let guard = skipped.into_iter().find(|handler| handler.is_guard);
            guard.map(|handler| handler.text)
        }
        _ => None,
    }
}

/// Returns true if a sidecar with `configuration` would skip the guard called `name`.
pub fn skips_guard(configuration: &Resource, components: &[&Resource], name: &str) -> bool {
    let skipped = skipped_handlers(&configuration.to_value()["spec"], components);
    skipped
        .iter()
        .any(|handler| handler.is_guard && handler.name == name)
}

/// Returns the cause if daprd would ignore the encryption keys of the Component `store`.
///
/// daprd ignores them unless it has the Component's secret store, even if it already has their
/// values (Dapr: `pkg/encryption`). `components` are those in the app's scope.
pub fn ignored_keys(
    store: &Value,
    components: &[&Resource],
    has_built_in_store: bool,
) -> Option<String> {
    let name = store["auth"]["secretStore"].as_str();
    let name = name.filter(|name| !name.is_empty());
    let name = name.unwrap_or(BUILT_IN_STORE);
    let is_built_in = name == BUILT_IN_STORE;
    if is_built_in && has_built_in_store || has_secret_store(components, name) {
        return None;
    }
    let remedy = if is_built_in {
        format!("remove {NO_BUILT_IN_STORE} from the app's pods, or set auth.secretStore")
    } else {
        "correct auth.secretStore, or add the app to the scopes of that store".to_owned()
    };
    Some(format!(
        "the app has no secret store {name:?}, so daprd would store state in plain text; {remedy}"
    ))
}

/// Makes daprd fail to load the Component `store` if its secret store lacks an encryption key.
///
/// The operator cannot read other secret stores than Kubernetes. daprd replaces the value of an entry
/// only if it finds the secret (Dapr: `pkg/runtime/processor/secret`).
pub fn require_keys(store: &mut Value) {
    if foreign_store(Kind::Component, store).is_none() {
        return;
    }
    let entries = store["spec"]["metadata"].as_array_mut();
    for entry in entries.into_iter().flatten() {
        let has_value = !entry["value"].is_null() && entry["value"] != "";
        if is_encryption_key(entry) && entry["secretKeyRef"]["name"].is_string() && !has_value {
            entry["value"] = INVALID_KEY.into();
        }
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;
    use crate::fixtures::component_with;

    const BEARER: &str = "middleware.http.bearer";
    const ALIAS: &str = "middleware.http.routeralias";

    fn typed(name: &str) -> Value {
        json!({"spec": {"type": name}})
    }

    #[rstest]
    #[case::loaded(BEARER, typed(BEARER), "", false)]
    #[case::other_type(BEARER, typed(ALIAS), "", true)]
    #[case::guard_under_other_type(ALIAS, typed(BEARER), "", true)]
    #[case::misspelled_guard("middleware.http.baerer", typed(BEARER), "", true)]
    #[case::misspelled_rewrite("middleware.http.routealias", typed(ALIAS), "", false)]
    #[case::denied(BEARER, typed(BEARER), BEARER, true)]
    #[case::denied_version(BEARER, typed(BEARER), "middleware.http.bearer/v1", true)]
    #[case::denied_rewrite(ALIAS, typed(ALIAS), ALIAS, false)]
    #[case::no_secret_store(BEARER, json!({"auth": {"secretStore": "vault"}, "spec": {"type": BEARER,
        "metadata": [{"name": "issuer", "secretKeyRef": {"name": "s"}}]}}), "", true)]
    fn only_a_skipped_guard_exposes_the_app(
        #[case] handler: &str,
        #[case] component: Value,
        #[case] denied: &str,
        #[case] is_exposed: bool,
    ) {
        let spec = json!({
            "httpPipeline": {"handlers": [{"name": "login", "type": handler}]},
            "components": {"deny": [denied]},
        });
        let object = json!({"metadata": {"name": "c", "namespace": "default"}, "spec": spec});
        let configuration = Resource::new(Kind::Configuration, object).unwrap();
        let cause = exposure(&configuration, &[&component_with("login", &component)]);
        assert_eq!(cause.is_some(), is_exposed, "{cause:?}");
    }

    #[rstest]
    #[case("", true, false)]
    #[case("", false, true)]
    #[case("vault", false, false)]
    #[case("valut", true, true)]
    fn encryption_needs_the_secret_store(
        #[case] name: &str,
        #[case] has_built_in_store: bool,
        #[case] is_ignored: bool,
    ) {
        let vault = component_with("vault", &typed("secretstores.local.env"));
        let store = json!({"auth": {"secretStore": name}});
        let cause = ignored_keys(&store, &[&vault], has_built_in_store);
        assert_eq!(cause.is_some(), is_ignored, "{cause:?}");
    }
}
