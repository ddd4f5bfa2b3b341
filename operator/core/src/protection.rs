//! Finds the resources with which daprd would run without the protection that they ask for.
//!
//! daprd skips a missing encryption key and missing middleware without an error.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::Value;
use trilby_diagnostics::lint::{BUILT_IN_STORE, is_encryption_key, nearest, restricted_stores};
use trilby_model::Kind;
use trilby_sidecar::NO_BUILT_IN_STORE;

use crate::guards::handlers;
pub use crate::guards::{Protection, is_secret_store};
use crate::resource::Resource;
use crate::secret_stores::secret_stores;
use crate::secrets::foreign_store;
use crate::status::{has_secret_store, skipped_handlers};

/// An encryption key that daprd rejects, because it is not hexadecimal.
const INVALID_KEY: &str = "not found in the secret store";

/// Returns the cause if a sidecar with `configuration` would run unprotected. `components` are those
/// of `namespace` that are in the app's scope.
pub fn exposure(
    configuration: &Resource,
    namespace: &[Arc<Resource>],
    components: &[&Resource],
) -> Option<String> {
    let misspelled = || misspelled_scope(configuration, namespace, components);
    match configuration.protection() {
        Protection::Ineffective(cause) => Some(cause.to_string()),
        Protection::Pipeline => {
            let skipped = skipped_handlers(&configuration.to_value()["spec"], components);
            let guard = skipped.into_iter().find(|handler| handler.is_guard);
            guard.map(|handler| handler.text).or_else(misspelled)
        }
        Protection::SecretScopes => misspelled(),
        _ => None,
    }
}

/// Returns the cause if a secret store among `components` would be unrestricted, because a scope in
/// `configuration` misspells its name. `namespace` has the Components of all apps, because a scope can
/// name a store that only another app loads.
pub fn misspelled_scope(
    configuration: &Resource,
    namespace: &[Arc<Resource>],
    components: &[&Resource],
) -> Option<String> {
    let scopes = &configuration.to_value()["spec"]["secrets"]["scopes"];
    components
        .iter()
        .find_map(|store| misspelling(scopes, namespace, store))
}

fn misspelling(scopes: &Value, namespace: &[Arc<Resource>], store: &Resource) -> Option<String> {
    let name = store.name();
    let mut all = scopes.as_array()?.iter();
    if all.any(|scope| scope["storeName"] == name) {
        return None;
    }
    let is_store = |component: &Resource| is_secret_store(&component.to_value()["spec"]);
    let (index, written) = restricted_stores(scopes).find(|(_, written)| {
        nearest(written, [name].into_iter()).is_some()
            && stem(written) != stem(name)
            && *written != BUILT_IN_STORE
            && is_store(store)
            && !namespace
                .iter()
                .any(|other| other.name() == *written && is_store(other))
    })?;
    Some(format!(
        "spec.secrets.scopes[{index}].storeName: there is no secret store {written:?}, so the \
         store {name:?} would be unrestricted; correct the name, or add a scope for that store"
    ))
}

/// Removes the suffix that distinguishes a name from its siblings, as in `vault2` or `vault-eu`.
fn stem(name: &str) -> &str {
    match name.rsplit_once('-') {
        Some((stem, suffix)) if suffix.len() <= 2 => stem,
        _ => name.trim_end_matches(|character: char| character.is_ascii_digit()),
    }
}

/// Returns true if a secret scope of `configuration` restricts the store called `name`. daprd reads the
/// scopes only while its runtime starts, but loads a new store at once.
pub fn restricts(configuration: &Resource, name: &str) -> bool {
    let scopes = &configuration.to_value()["spec"]["secrets"]["scopes"];
    restricted_stores(scopes).any(|(_, store)| store == name)
}

/// Returns true if a sidecar with `configuration` would skip the guard called `name`.
pub fn skips_guard(configuration: &Resource, components: &[&Resource], name: &str) -> bool {
    let skipped = skipped_handlers(&configuration.to_value()["spec"], components);
    skipped
        .iter()
        .any(|handler| handler.is_guard && handler.name == name)
}

/// Returns true if `component` is middleware in a pipeline of `configuration`, or a secret store that
/// a guard in such a pipeline needs.
pub fn pipeline_needs(
    configuration: &Resource,
    components: &[&Resource],
    component: &Resource,
) -> bool {
    let spec = &configuration.to_value()["spec"];
    let names = handlers(spec).filter_map(|(.., handler)| handler["name"].as_str());
    let names: BTreeSet<_> = names.collect();
    let guards = components
        .iter()
        .filter(|guard| *guard.protection() == Protection::Guard && names.contains(guard.name()));
    let mut stores = guards.flat_map(|guard| secret_stores(guard, components).unwrap_or_default());
    names.contains(component.name()) || stores.any(|store| store.name() == component.name())
}

/// Returns true if a pipeline that the operator does not know could lose a guard when daprd reloads
/// `component`. Any middleware counts, because its earlier version may have been a guard.
pub fn may_serve_pipeline(component: &Resource) -> bool {
    let type_ = &component.to_value()["spec"]["type"];
    let is_middleware = |name: &str| name.starts_with("middleware.");
    *component.protection() == Protection::OptionalSecretStore
        || type_.as_str().is_some_and(is_middleware)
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
        format!("remove {NO_BUILT_IN_STORE} and delete the app's pods, or set auth.secretStore")
    } else {
        "correct auth.secretStore, or add the app to the scopes of that store".to_owned()
    };
    Some(format!(
        "the app has no secret store {name:?}, so daprd would store state in plain text; {remedy}"
    ))
}

/// Makes daprd either encrypt with the keys of the Component `store`, or fail to load it.
///
/// The operator cannot read other secret stores than Kubernetes. daprd replaces the value of an entry
/// only if it finds the secret (Dapr: `pkg/runtime/processor/secret`).
///
/// # Errors
///
/// Returns the cause if daprd could load the Component without its secret store.
pub fn require_keys(store: &mut Value, has_built_in_store: bool) -> Result<(), String> {
    if foreign_store(Kind::Component, store).is_none() {
        return use_built_in_store(store, has_built_in_store);
    }
    let entries = store["spec"]["metadata"].as_array_mut();
    for entry in entries.into_iter().flatten() {
        let has_value = !entry["value"].is_null() && entry["value"] != "";
        if is_encryption_key(entry) && entry["secretKeyRef"]["name"].is_string() && !has_value {
            entry["value"] = INVALID_KEY.into();
        }
    }
    Ok(())
}

/// daprd does not wait for a secret store from which the Component reads nothing, and ignores the keys
/// if that store has not loaded. The built-in store always loads first.
fn use_built_in_store(store: &mut Value, has_built_in_store: bool) -> Result<(), String> {
    let name = store["auth"]["secretStore"].as_str().unwrap_or_default();
    if ["", BUILT_IN_STORE].contains(&name) {
        return Ok(());
    }
    if !has_built_in_store {
        return Err(format!(
            "daprd would store state in plain text if the secret store {name:?} fails to load; read \
             the encryption key from that store with secretKeyRef"
        ));
    }
    store["auth"]["secretStore"] = BUILT_IN_STORE.into();
    Ok(())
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
        let cause = exposure(&configuration, &[], &[&component_with("login", &component)]);
        assert_eq!(cause.is_some(), is_exposed, "{cause:?}");
    }

    fn reading_from(store: &str, type_: &str) -> Value {
        let metadata = json!([{"name": "token", "secretKeyRef": {"name": "s"}}]);
        json!({"auth": {"secretStore": store}, "spec": {"type": type_, "metadata": metadata}})
    }

    /// The guard reads from the store `vault`, which reads from the store `source`.
    #[rstest]
    #[case::complete("file", "", false)]
    #[case::missing("absent", "", true)]
    #[case::cycle("vault", "", true)]
    #[case::denied("file", "secretstores.local.file", true)]
    fn guard_needs_all_secret_stores_in_its_chain(
        #[case] source: &str,
        #[case] denied: &str,
        #[case] is_exposed: bool,
    ) {
        let spec = json!({
            "httpPipeline": {"handlers": [{"name": "login", "type": BEARER}]},
            "components": {"deny": [denied]},
        });
        let object = json!({"metadata": {"name": "c", "namespace": "default"}, "spec": spec});
        let configuration = Resource::new(Kind::Configuration, object).unwrap();
        let all = [
            component_with("login", &reading_from("vault", BEARER)),
            component_with(
                "vault",
                &reading_from(source, "secretstores.hashicorp.vault"),
            ),
            component_with("file", &typed("secretstores.local.file")),
            component_with("unused", &typed("secretstores.local.env")),
        ];
        let all = all.each_ref();
        assert_eq!(exposure(&configuration, &[], &all).is_some(), is_exposed);
        if !is_exposed {
            let needed = all.map(|component| pipeline_needs(&configuration, &all, component));
            assert_eq!(needed, [true, true, true, false]);
        }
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

    #[rstest]
    #[case::literal(json!({"value": "00"}), true, Some("kubernetes"))]
    #[case::no_built_in_store(json!({"value": "00"}), false, None)]
    #[case::reference(json!({"secretKeyRef": {"name": "s"}}), false, Some("vault"))]
    fn encryption_never_depends_on_a_store_that_daprd_does_not_wait_for(
        #[case] mut key: Value,
        #[case] has_built_in_store: bool,
        #[case] expected: Option<&str>,
    ) {
        key["name"] = "primaryEncryptionKey".into();
        let mut store = json!({"auth": {"secretStore": "vault"}, "spec": {"metadata": [key]}});
        let result = require_keys(&mut store, has_built_in_store).ok();
        let name = result.and(store["auth"]["secretStore"].as_str());
        assert_eq!(name, expected);
    }
}
