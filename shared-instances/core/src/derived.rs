//! Distinguishes the number of replicas that the controller has derived from one that a user or an
//! autoscaler has set.
//!
//! The scale subresource cannot be read without `spec.replicas`, so the controller must write that
//! field too.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry;
use kube_core::ResourceExt as _;
use serde_json::{Value, json};
use trilby_crds::shared_instance::SharedInstance;

use crate::manager::FIELD_MANAGER;

/// Annotation with the number that Trilby last set. A restore can drop `managedFields`, which would
/// otherwise be the only sign that no user chose the number.
const DERIVED_REPLICAS: &str = "trilby.dev/derived-replicas";
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// Returns the JSON merge patch that sets the replicas. It fails after a concurrent change.
pub(crate) fn replicas_patch(instance: &SharedInstance, replicas: i32) -> Value {
    json!({
        "metadata": {
            "resourceVersion": instance.metadata.resource_version,
            "annotations": {DERIVED_REPLICAS: replicas.to_string()},
        },
        "spec": {"replicas": replicas},
    })
}

/// Returns true if this field manager owns `spec.replicas`.
pub(crate) fn owns_replicas(entry: &ManagedFieldsEntry) -> bool {
    let fields = entry.fields_v1.as_ref();
    fields.is_some_and(|fields| fields.0["f:spec"]["f:replicas"].is_object())
}

/// Returns true if the controller may change `spec.replicas`.
pub(crate) fn has_derived_replicas(instance: &SharedInstance) -> bool {
    let Some(replicas) = instance.spec.as_ref().and_then(|spec| spec.replicas) else {
        return true;
    };
    let annotations = instance.annotations();
    // `kubectl apply` does not become the owner of a field that already has the applied value.
    let applied = annotations.get(LAST_APPLIED);
    let applied = applied.and_then(|text| serde_json::from_str::<Value>(text).ok());
    if applied.is_some_and(|applied| applied["spec"]["replicas"].is_number()) {
        return false;
    }
    // Without a record, 1 can be the default that the CRD used to have.
    let recorded = annotations
        .get(DERIVED_REPLICAS)
        .map_or("1", String::as_str);
    let is_recorded = recorded == replicas.to_string();
    let is_own = |entry: &ManagedFieldsEntry| {
        entry.manager.as_deref() == Some(FIELD_MANAGER) || (is_recorded && is_restore(entry))
    };
    let entries = instance.managed_fields().iter();
    let owners: Vec<_> = entries.filter(|entry| owns_replicas(entry)).collect();
    owners.iter().all(|entry| is_own(entry)) && (is_recorded || !owners.is_empty())
}

/// Returns true if the field manager has created the instance together with Trilby's annotation.
fn is_restore(entry: &ManagedFieldsEntry) -> bool {
    let annotation = format!("f:{DERIVED_REPLICAS}");
    let fields = entry.fields_v1.as_ref();
    entry.operation.as_deref() != Some("Apply")
        && fields
            .is_some_and(|fields| fields.0["f:metadata"]["f:annotations"][&annotation].is_object())
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    fn owner(manager: &str) -> Value {
        json!({"manager": manager, "fieldsV1": {"f:spec": {"f:replicas": {}}}})
    }

    fn restorer() -> Value {
        let mut entry = owner("velero");
        entry["fieldsV1"]["f:metadata"] =
            json!({"f:annotations": {"f:trilby.dev/derived-replicas": {}}});
        entry
    }

    #[rstest]
    #[case::derived(2, json!({DERIVED_REPLICAS: "2"}), &[owner(FIELD_MANAGER)], true)]
    #[case::former_default_of_generated_instance(1, json!({}), &[owner(FIELD_MANAGER)], true)]
    #[case::former_default_after_server_side_apply(1, json!({}), &[], true)]
    #[case::scaled_to_one(1, json!({DERIVED_REPLICAS: "2"}), &[owner("kubectl")], false)]
    #[case::scaled_back(2, json!({DERIVED_REPLICAS: "2"}), &[owner("kubectl")], false)]
    #[case::co_owned(2, json!({DERIVED_REPLICAS: "2"}), &[owner(FIELD_MANAGER), owner("flux")], false)]
    #[case::applied_unchanged(1, json!({LAST_APPLIED: r#"{"spec":{"replicas":1}}"#}), &[owner(FIELD_MANAGER)], false)]
    #[case::restored(2, json!({DERIVED_REPLICAS: "2"}), &[restorer()], true)]
    #[case::restored_choice_of_user(3, json!({DERIVED_REPLICAS: "2"}), &[restorer()], false)]
    #[case::no_owners(3, json!({}), &[], false)]
    fn derives_replicas_unless_a_user_has_set_them(
        #[case] replicas: i32,
        #[case] annotations: Value,
        #[case] entries: &[Value],
        #[case] expected: bool,
    ) {
        let metadata = json!({"annotations": annotations, "managedFields": entries});
        let instance = json!({"metadata": metadata, "spec": {"replicas": replicas}});
        let instance = serde_json::from_value(instance).unwrap();
        assert_eq!(has_derived_replicas(&instance), expected);
    }
}
