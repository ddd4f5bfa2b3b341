//! State stores for actors: daprd starts with one only (Dapr: `pkg/runtime/compstore`).

use serde_json::Value;
use trilby_config::truthy;
use trilby_diagnostics::lint::{Effect, Problem};
use trilby_model::Kind;

use crate::resource::Resource;

const MARK: &str = "actorStateStore";

/// Whether a resource is a component that is marked as the state store for actors.
pub fn is_actor_store(resource: &Resource) -> bool {
    resource.kind() == Kind::Component && is_marked(&resource.to_value())
}

fn is_marked(object: &Value) -> bool {
    let spec = &object["spec"];
    let mut entries = spec["metadata"].as_array().into_iter().flatten();
    spec["type"]
        .as_str()
        .is_some_and(|it| it.starts_with("state."))
        && entries.any(|entry| {
            let is_mark = |name: &str| name.eq_ignore_ascii_case(MARK);
            entry["name"].as_str().is_some_and(is_mark)
                && (entry["value"] == true || entry["value"].as_str().is_some_and(truthy))
        })
}

/// Names of other actor state stores that an app sees beside this one, out of the Components of its
/// namespace; none if this is none.
pub fn other_actor_stores<'a>(store: &Resource, components: &[&'a Resource]) -> Vec<&'a str> {
    if !is_actor_store(store) {
        return Vec::new();
    }
    let overlaps = |other: &&Resource| {
        let (ours, theirs) = (store.scopes(), other.scopes());
        ours.is_empty() || theirs.is_empty() || ours.iter().any(|scope| theirs.contains(scope))
    };
    let others = components.iter().copied().filter(overlaps);
    others
        .filter(|other| other.name() != store.name() && is_actor_store(other))
        .map(Resource::name)
        .collect()
}

/// What is wrong with a state store for actors that has others.
pub(crate) fn second_store(store: &Resource, components: &[&Resource]) -> Option<Problem> {
    let other = other_actor_stores(store, components).into_iter().next()?;
    Some(Problem {
        field: "spec.metadata".to_owned(),
        text: format!(
            "{MARK} is true here and on component {other:?}, and some apps see both; set it on one, or \
             give them different scopes"
        ),
        effect: Effect::Fails.unless(store.to_value()["spec"]["ignoreErrors"] == true),
    })
}

/// What becomes of a component that was and is written like this. No running sidecar loads a state store for
/// actors (Dapr: `pkg/runtime/hotreload/reconciler`).
pub(crate) fn kept_store(before: &Value, object: &Value) -> Option<Problem> {
    let is_changed = before.is_object() && before["spec"] != object["spec"];
    let is_kept = is_changed && [before, object].into_iter().any(is_marked);
    is_kept.then(|| Problem {
        field: "spec".to_owned(),
        text: format!(
            "running sidecars keep the {MARK} that they started with, while new pods use this one, so \
             actors may find another state; restart the apps"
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
    fn the_mark_is_read(#[case] kind: &str, #[case] mark: Value, #[case] expected: bool) {
        assert_eq!(is_actor_store(&store("a", kind, &mark, &[])), expected);
    }

    #[rstest]
    #[case(&[], &["x"], true)]
    #[case(&["x"], &["y", "x"], true)]
    #[case(&["x"], &["y"], false)]
    fn others_count_that_one_app_sees_too(
        #[case] ours: &[&str],
        #[case] theirs: &[&str],
        #[case] overlaps: bool,
    ) {
        let mark = json!("true");
        let all = [
            store("a", "state.redis", &mark, ours),
            store("b", "state.redis", &mark, theirs),
            store("c", "state.redis", &json!("no"), &[]),
        ];
        let others = other_actor_stores(&all[0], &all.each_ref());
        assert_eq!(others, ["b"][usize::from(!overlaps)..]);
        assert_eq!(other_actor_stores(&all[2], &all.each_ref()), [""; 0]);
    }
}
