//! Lints for the encryption keys of a state store. Without a primary key, daprd stores state in
//! plain text and reports no error (Dapr: `pkg/encryption`).

use serde_json::Value;
use trilby_config::truthy;

use super::problem::Problems;
use super::values::{list, nearest, text};

/// The setting that marks a state store as the store of actors and workflows.
pub const ACTOR_STORE: &str = "actorStateStore";
const PRIMARY: &str = "primaryEncryptionKey";
const SECONDARY: &str = "secondaryEncryptionKey";
const EFFECT: &str = "so daprd would store state in plain text";

/// Returns true if daprd reads an encryption key from this entry of `spec.metadata`. Unlike other
/// names, these are case-sensitive.
pub fn is_encryption_key(entry: &Value) -> bool {
    entry["name"] == PRIMARY || entry["name"] == SECONDARY
}

/// Returns true if the `spec` of a Component describes a state store with an encryption key.
pub fn encrypts_state(spec: &Value) -> bool {
    is_state_store(spec) && list(&spec["metadata"]).any(|(_, entry)| is_encryption_key(entry))
}

/// Returns true if the `spec` of a Component describes the actor state store.
pub fn marks_actor_store(spec: &Value) -> bool {
    let is_mark = |name: &str| name.eq_ignore_ascii_case(ACTOR_STORE);
    is_state_store(spec)
        && list(&spec["metadata"]).any(|(_, entry)| {
            entry["name"].as_str().is_some_and(is_mark)
                && (entry["value"] == true || entry["value"].as_str().is_some_and(truthy))
        })
}

pub(super) fn check(spec: &Value, found: &mut Problems) {
    if !is_state_store(spec) {
        return;
    }
    let entries = || list(&spec["metadata"]);
    let primary = entries().filter(|(_, entry)| entry["name"] == PRIMARY);
    if let Some((index, entry)) = primary.last() {
        if is_empty(entry) {
            let text = format!("{PRIMARY} is empty, {EFFECT}; set a key, or remove the entry");
            found.ineffective(format!("spec.metadata[{index}]"), text, true);
        } else if marks_actor_store(spec) {
            // The key still protects the state API, and Dapr supports this combination.
            let text = format!(
                "daprd applies {PRIMARY} only to the state API, and stores the state of actors and \
                 workflows in plain text; encrypt that state in the app or in the database"
            );
            found.ignored(format!("spec.metadata[{index}]"), text);
        }
        return;
    }
    let known = [PRIMARY, SECONDARY].map(str::to_lowercase);
    for (index, entry) in entries().filter(|(_, entry)| !is_empty(entry)) {
        let name = text(&entry["name"]).unwrap_or_default();
        if nearest(&name.to_lowercase(), known.iter().map(String::as_str)).is_some() {
            let text = format!(
                "{name:?} is set but {PRIMARY} is not, {EFFECT}; use exactly that name for the \
                 current key"
            );
            found.ineffective(format!("spec.metadata[{index}].name"), text, true);
        }
    }
}

fn is_state_store(spec: &Value) -> bool {
    text(&spec["type"]).is_some_and(|name| name.starts_with("state."))
}

/// daprd prefers an empty `value` to `envRef`.
fn is_empty(entry: &Value) -> bool {
    let value = &entry["value"];
    text(&entry["secretKeyRef"]["name"]).is_none()
        && (*value == "" || value.is_null() && text(&entry["envRef"]).is_none())
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;
    use crate::lint::{Effect, problems};

    #[rstest]
    #[case::key(json!([{"name": PRIMARY, "secretKeyRef": {"name": "s"}}]), false)]
    #[case::variable(json!([{"name": PRIMARY, "envRef": "KEY"}]), false)]
    #[case::no_secondary(json!([{"name": PRIMARY, "value": "00"}, {"name": SECONDARY, "value": ""}]), false)]
    #[case::other_setting(json!([{"name": "encryptionKey", "value": "00"}]), false)]
    #[case::empty(json!([{"name": PRIMARY, "value": ""}]), true)]
    #[case::empty_hides_variable(json!([{"name": PRIMARY, "value": "", "envRef": "KEY"}]), true)]
    #[case::other_case(json!([{"name": "PRIMARYENCRYPTIONKEY", "value": "00"}]), true)]
    #[case::misspelled(json!([{"name": "primaryEncyptionKey", "value": "00"}]), true)]
    #[case::only_secondary(json!([{"name": SECONDARY, "value": "00"}]), true)]
    fn finds_stores_that_would_not_encrypt(#[case] metadata: Value, #[case] is_unprotected: bool) {
        let object = json!({"spec": {"type": "state.redis", "metadata": metadata}});
        let found = problems("Component", &object).into_iter();
        let effects: Vec<_> = found.map(|problem| problem.effect).collect();
        let expected = Vec::from_iter(is_unprotected.then_some(Effect::Unprotected));
        assert_eq!(effects, expected);
    }

    #[rstest]
    #[case("true", &[Effect::Ignored])]
    #[case("false", &[])]
    fn warns_that_actor_state_is_not_encrypted(#[case] mark: &str, #[case] expected: &[Effect]) {
        let metadata =
            json!([{"name": PRIMARY, "value": "00"}, {"name": ACTOR_STORE, "value": mark}]);
        let object = json!({"spec": {"type": "state.redis", "metadata": metadata}});
        let found = problems("Component", &object).into_iter();
        let effects: Vec<_> = found.map(|problem| problem.effect).collect();
        assert_eq!(effects, expected);
    }
}
