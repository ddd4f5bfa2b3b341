//! Finds problems with actor state stores. daprd fails to start if an app has more than one actor
//! state store (Dapr: `pkg/runtime/compstore`).

use std::collections::BTreeSet;

use serde_json::Value;
use trilby_config::truthy;
use trilby_diagnostics::lint::{Effect, Problem};
use trilby_model::Kind;

use crate::resource::Resource;

const MARK: &str = "actorStateStore";

/// Returns true if a resource is a Component that is marked as the actor state store.
pub fn is_actor_store(resource: &Resource) -> bool {
    resource.kind() == Kind::Component && is_marked(&resource.to_value())
}

fn is_marked(object: &Value) -> bool {
    let spec = &object["spec"];
    let mut entries = spec["metadata"].as_array().into_iter().flatten();
    spec["type"]
        .as_str()
        .is_some_and(|kind| kind.starts_with("state."))
        && entries.any(|entry| {
            let is_mark = |name: &str| name.eq_ignore_ascii_case(MARK);
            entry["name"].as_str().is_some_and(is_mark)
                && (entry["value"] == true || entry["value"].as_str().is_some_and(truthy))
        })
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
pub(crate) fn second_store(store: &Resource, components: &[&Resource]) -> Option<Problem> {
    let other = other_actor_stores(store, components).into_iter().next()?;
    Some(Problem {
        field: "spec.metadata".to_owned(),
        text: format!(
            "{MARK} is true on both this Component and Component {other:?}, and some apps see \
             both; set it on only one, or give them different scopes"
        ),
        effect: Effect::Fails.unless(store.to_value()["spec"]["ignoreErrors"] == true),
    })
}

/// Returns a problem if the update from `before` to `object` changes an actor state store. Running
/// sidecars do not reload an actor state store (Dapr: `pkg/runtime/hotreload/reconciler`).
pub(crate) fn kept_store(before: &Value, object: &Value) -> Option<Problem> {
    let is_changed = before.is_object() && before["spec"] != object["spec"];
    let is_kept = is_changed && [before, object].into_iter().any(is_marked);
    is_kept.then(|| Problem {
        field: "spec".to_owned(),
        text: format!(
            "running sidecars keep the {MARK} that they started with, while new pods use this \
             version, so actors may see different state; restart the apps"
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
