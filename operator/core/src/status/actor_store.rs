//! Finds problems with actor state stores. daprd fails to start if an app has more than one actor
//! state store (Dapr: `pkg/runtime/compstore`).

use std::collections::BTreeSet;

use serde_json::Value;
use trilby_diagnostics::lint::{ACTOR_STORE, Effect, Problem, marks_actor_store};
use trilby_model::Kind;

use crate::resource::Resource;

/// Returns true if a resource is a Component that is marked as the actor state store.
pub fn is_actor_store(resource: &Resource) -> bool {
    resource.kind() == Kind::Component && is_marked(&resource.to_value())
}

fn is_marked(object: &Value) -> bool {
    marks_actor_store(&object["spec"])
}

/// Returns the names of the other actor state stores among `components` that share at least one app
/// with `store`. The list is empty if `store` is not an actor state store.
pub fn other_actor_stores<'a>(store: &Resource, components: &[&'a Resource]) -> Vec<&'a str> {
    if !is_actor_store(store) {
        return Vec::new();
    }
    let apps: BTreeSet<_> = store.scopes().iter().collect();
    let overlaps = |other: &&Resource| {
        let scopes = other.scopes();
        apps.is_empty() || scopes.is_empty() || scopes.iter().any(|scope| apps.contains(scope))
    };
    let others = components.iter().copied().filter(overlaps);
    others
        .filter(|other| other.name() != store.name() && is_actor_store(other))
        .map(Resource::name)
        .collect()
}

/// Returns a problem if both `store` and another actor state store are visible to the same app.
/// The text does not name the other store, because the webhook returns it to callers that it cannot
/// authenticate. Both stores report the problem in their status.
pub(crate) fn second_store(store: &Resource, components: &[&Resource]) -> Option<Problem> {
    let has_rival = !other_actor_stores(store, components).is_empty();
    has_rival.then(|| Problem {
        field: "spec.metadata".to_owned(),
        text: format!(
            "{ACTOR_STORE} is true on both this Component and another one, and some apps see both; \
             keep it only on the one that has the actors' state, or give them different scopes"
        ),
        effect: Effect::Fails.unless(store.to_value()["spec"]["ignoreErrors"] == true),
    })
}

/// Returns a problem if the update from `before` to `object` takes the actor state store from an app.
pub(crate) fn removed_store(before: &Value, object: &Value) -> Option<Problem> {
    if !is_marked(before) {
        return None;
    }
    let field = if !is_marked(object) {
        "spec.metadata"
    } else if has_fewer_apps(before, object) {
        "scopes"
    } else {
        return None;
    };
    Some(Problem {
        field: field.to_owned(),
        text: format!(
            "apps that lose this {ACTOR_STORE} stop their actors and workflows; revert the change unless \
             those apps have none"
        ),
        effect: Effect::Ignored,
    })
}

/// Returns true if an app is in the scopes of `before`, but not in those of `object`.
fn has_fewer_apps(before: &Value, object: &Value) -> bool {
    let [old, new] = [before, object].map(|component| -> BTreeSet<_> {
        let scopes = component["scopes"].as_array().into_iter().flatten();
        scopes.filter_map(Value::as_str).collect()
    });
    // Empty scopes include all apps.
    !new.is_empty() && (old.is_empty() || !old.is_subset(&new))
}

/// Returns a problem if the update from `before` to `object` changes an actor state store. daprd
/// reloads that store since 1.18.3 (Dapr: `pkg/runtime/hotreload/reconciler`).
pub(crate) fn changed_store(before: &Value, object: &Value) -> Option<Problem> {
    let is_changed = before.is_object() && before["spec"] != object["spec"];
    (is_changed && is_marked(object)).then(|| Problem {
        field: "spec".to_owned(),
        text: format!(
            "running sidecars switch to this version of the {ACTOR_STORE}, and no state is copied, so \
             keep it on the same data; restart the apps whose daprd is older than 1.18.3, because \
             it keeps the previous version"
        ),
        effect: Effect::Ignored,
    })
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;
    use crate::fixtures::component_with;

    fn store(name: &str, kind: &str, mark: &Value, scopes: &[&str]) -> Resource {
        let entry = json!({"name": "ActorStateStore", "value": mark});
        let spec = json!({"type": kind, "metadata": [entry]});
        component_with(name, &json!({"spec": spec, "scopes": scopes}))
    }

    #[rstest]
    #[case("state.redis", json!("true"), true)]
    #[case("state.redis", json!(true), true)]
    #[case("state.redis", json!("false"), false)]
    #[case("lock.redis", json!("true"), false)]
    fn detects_actor_state_store(#[case] kind: &str, #[case] mark: Value, #[case] expected: bool) {
        assert_eq!(is_actor_store(&store("a", kind, &mark, &[])), expected);
    }

    #[rstest]
    #[case::unmarked(&[], &[], false, Some("spec.metadata"))]
    #[case::first_scope(&[], &["x"], true, Some("scopes"))]
    #[case::replaced_app(&["x"], &["y"], true, Some("scopes"))]
    #[case::added_app(&["x"], &["y", "x"], true, None)]
    #[case::all_apps(&["x"], &[], true, None)]
    fn warns_if_an_app_loses_its_store(
        #[case] old_scopes: &[&str],
        #[case] new_scopes: &[&str],
        #[case] stays_marked: bool,
        #[case] field: Option<&str>,
    ) {
        let before = store("a", "state.redis", &json!(true), old_scopes).to_value();
        let object = store("a", "state.redis", &json!(stays_marked), new_scopes).to_value();
        let found = removed_store(&before, &object).map(|problem| problem.field);
        assert_eq!(found.as_deref(), field);
        assert_eq!(changed_store(&before, &object), None);
        assert_eq!(removed_store(&Value::Null, &object), None);
    }

    #[rstest]
    #[case(&[], &["x"], true)]
    #[case(&["x"], &["y", "x"], true)]
    #[case(&["x"], &["y"], false)]
    fn finds_other_stores_with_overlapping_scopes(
        #[case] scopes: &[&str],
        #[case] other_scopes: &[&str],
        #[case] overlaps: bool,
    ) {
        let mark = json!("true");
        let all = [
            store("a", "state.redis", &mark, scopes),
            store("b", "state.redis", &mark, other_scopes),
            store("c", "state.redis", &json!("no"), &[]),
        ];
        let others = other_actor_stores(&all[0], &all.each_ref());
        assert_eq!(others, ["b"][usize::from(!overlaps)..]);
        assert_eq!(other_actor_stores(&all[2], &all.each_ref()), [""; 0]);
    }
}
