//! Keeps the strategy of a managed instance in line with `trilby.dev/mode`, unless a user has set it.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::{Value, json};
use trilby_crds::shared_instance::Strategy;

use crate::manager::FIELD_MANAGER;

/// Annotation with the strategy that Trilby last set. A restore can drop `managedFields`, which
/// would otherwise be the only sign that no user chose the strategy.
const DERIVED_STRATEGY: &str = "trilby.dev/derived-strategy";

/// Returns the annotation that records that Trilby has set `strategy`.
pub(super) fn record(strategy: Strategy) -> (String, String) {
    (DERIVED_STRATEGY.to_owned(), name(strategy).to_owned())
}

const fn name(strategy: Strategy) -> &'static str {
    match strategy {
        Strategy::Deployment => "Deployment",
        Strategy::DaemonSet => "DaemonSet",
    }
}

/// Returns the JSON merge patch that changes the strategy of the `SharedInstance` with this
/// metadata, or `None` if a user has set the strategy. The patch fails after a concurrent change.
pub fn strategy_patch(metadata: &ObjectMeta, strategy: Strategy) -> Option<Value> {
    // A DaemonSet cannot be scaled, so the number of replicas returns to its default.
    let patch = json!({
        "metadata": {
            "resourceVersion": metadata.resource_version,
            "annotations": {DERIVED_STRATEGY: name(strategy)},
        },
        "spec": {"strategy": strategy, "replicas": null},
    });
    may_set(metadata, strategy).then_some(patch)
}

/// Returns true if no user owns `spec.strategy`. A field manager that also owns Trilby's annotation
/// has restored the instance. The restored value is a user's choice only if Trilby had already set
/// `strategy` before the backup.
fn may_set(metadata: &ObjectMeta, strategy: Strategy) -> bool {
    let annotations = metadata.annotations.as_ref();
    let derived = annotations.and_then(|annotations| annotations.get(DERIVED_STRATEGY));
    let has_mode_changed = derived.is_some_and(|derived| derived != name(strategy));
    let annotation = format!("f:{DERIVED_STRATEGY}");
    let entries = metadata.managed_fields.iter().flatten();
    entries
        .filter(|entry| entry.manager.as_deref() != Some(FIELD_MANAGER))
        .filter_map(|entry| Some(&entry.fields_v1.as_ref()?.0))
        .filter(|fields| fields["f:spec"]["f:strategy"].is_object())
        .all(|fields| {
            has_mode_changed && fields["f:metadata"]["f:annotations"][&annotation].is_object()
        })
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    fn owner(manager: &str, field: &str) -> Value {
        json!({"manager": manager, "fieldsV1": {"f:spec": {field: {}}}})
    }

    fn restorer() -> Value {
        let mut entry = owner("velero", "f:strategy");
        entry["fieldsV1"]["f:metadata"] =
            json!({"f:annotations": {"f:trilby.dev/derived-strategy": {}}});
        entry
    }

    #[rstest]
    #[case::owned_by_trilby(&[owner(FIELD_MANAGER, "f:strategy")], "Deployment", true)]
    #[case::owned_by_user(&[owner("kubectl", "f:strategy")], "Deployment", false)]
    #[case::another_field(&[owner("kubectl", "f:replicas")], "Deployment", true)]
    #[case::co_owned(
        &[owner(FIELD_MANAGER, "f:strategy"), owner("kubectl", "f:strategy")], "Deployment", false
    )]
    #[case::restored(&[restorer()], "Deployment", true)]
    #[case::restored_choice_of_user(&[restorer()], "DaemonSet", false)]
    #[case::chosen_after_restore(&[restorer(), owner("kubectl", "f:strategy")], "Deployment", false)]
    fn changes_strategy_unless_a_user_has_set_it(
        #[case] entries: &[Value],
        #[case] derived: &str,
        #[case] expected: bool,
    ) {
        let metadata =
            json!({"annotations": {DERIVED_STRATEGY: derived}, "managedFields": entries});
        let metadata = serde_json::from_value(metadata).unwrap();
        let patch = strategy_patch(&metadata, Strategy::DaemonSet);
        assert_eq!(patch.is_some(), expected);
    }
}
