//! Decides whether an existing object belongs to a `SharedInstance` or an `ApiKey`.
//!
//! A restore from a backup gives each object a new UID and removes its owner references, but keeps
//! its labels. An object with Trilby's label and without a controller is therefore adopted. An
//! object with a stale owner reference is not, because the garbage collector is about to delete it.
//!
//! An instance also adopts the Service `<app-id>-dapr` that an operator has created for its app.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use k8s_openapi::jiff::SignedDuration;
use serde_json::{Value, json};
use trilby_model::{APP_ID, ENABLED, managed_fields::with_spec_of, shared::INSTANCE};

use crate::manager::FIELD_MANAGER;

/// How long the controller waits for the missing objects of a restore before it creates new ones.
/// Backup tools skip objects that already exist.
pub(crate) const RESTORE_TIMEOUT: SignedDuration = SignedDuration::from_mins(2);

/// A `SharedInstance` or an `ApiKey`, as the owner of other objects.
#[derive(Clone, Debug)]
pub struct Owner {
    pub(crate) reference: OwnerReference,
    /// The label that marks the owner's objects. Its value is the app ID.
    pub(crate) label: &'static str,
    pub(crate) app_id: String,
}

/// The relation of an [`Owner`] to an object that has the name of one of its objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ownership {
    /// The owner is the object's controller.
    Own,
    /// Trilby created the object, but the object has lost its owner or its sidecars. It must be
    /// adopted.
    Orphan,
    /// The object must not be changed or deleted.
    Foreign,
}

// === impl Owner ===

impl Owner {
    /// Returns the relation to the object with this metadata.
    pub fn ownership(&self, metadata: &ObjectMeta) -> Ownership {
        let label = metadata.labels.as_ref().and_then(|all| all.get(self.label));
        let is_adoptable = label == Some(&self.app_id) && metadata.deletion_timestamp.is_none();
        match controller(metadata) {
            Some(controller) if self.is(controller) => Ownership::Own,
            None if is_adoptable => Ownership::Orphan,
            _ if self.is_service_of_sidecars(metadata) => Ownership::Orphan,
            _ => Ownership::Foreign,
        }
    }

    fn is_service_of_sidecars(&self, metadata: &ObjectMeta) -> bool {
        let has_label = |key| metadata.labels.iter().any(|all| all.contains_key(key));
        let annotations = metadata.annotations.as_ref();
        self.label == INSTANCE
            && metadata.name == Some(format!("{}-dapr", self.app_id))
            && annotations.and_then(|all| all.get(APP_ID)) == Some(&self.app_id)
            && has_label(ENABLED)
            && !has_label(INSTANCE)
            && metadata.deletion_timestamp.is_none()
    }

    /// Returns true if `reference` refers to this owner. The UID alone is not enough, because the
    /// admission policy that protects tokens recognizes a reference by its API version.
    fn is(&self, reference: &OwnerReference) -> bool {
        reference.uid == self.reference.uid
            && reference.api_version == self.reference.api_version
            && reference.kind == self.reference.kind
    }

    /// Returns the JSON merge patch that adopts an orphan. The patch fails if the object has changed
    /// since `metadata` was read.
    pub fn adoption(&self, metadata: &ObjectMeta) -> Value {
        let owners = metadata.owner_references.iter().flatten();
        let owners: Vec<_> = owners.chain([&self.reference]).collect();
        let mut patch =
            json!({"resourceVersion": metadata.resource_version, "ownerReferences": owners});
        if self.is_service_of_sidecars(metadata) {
            patch["labels"] = json!({INSTANCE: self.app_id});
            patch["ownerReferences"] = json!([self.reference]);
        }
        let entries = metadata.managed_fields.as_deref().unwrap_or_default();
        if let Some(entries) = with_spec_of(FIELD_MANAGER, entries) {
            patch["managedFields"] = json!(entries);
        }
        json!({"metadata": patch})
    }
}

/// Returns the reference to the object's controller.
pub(crate) fn controller(metadata: &ObjectMeta) -> Option<&OwnerReference> {
    let mut owners = metadata.owner_references.iter().flatten();
    owners.find(|owner| owner.controller == Some(true))
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;
    use crate::fixtures::plan;

    fn controlled_by(uid: &str) -> Value {
        json!([{
            "apiVersion": "trilby.dev/v1alpha1", "kind": "SharedInstance", "name": "checkout",
            "uid": uid, "controller": true,
        }])
    }

    /// Returns metadata with a reference to the instance in which one field is replaced.
    fn forged(field: &str, value: &str) -> Value {
        let mut owners = controlled_by("uid-checkout");
        owners[0][field] = value.into();
        json!({"ownerReferences": owners})
    }

    #[rstest]
    #[case::own(json!({"ownerReferences": controlled_by("uid-checkout")}), Ownership::Own)]
    #[case::other_group(forged("apiVersion", "example.com/v1"), Ownership::Foreign)]
    #[case::other_kind(forged("kind", "ApiKey"), Ownership::Foreign)]
    #[case::restored(json!({"labels": {INSTANCE: "checkout"}}), Ownership::Orphan)]
    #[case::unrelated(json!({}), Ownership::Foreign)]
    #[case::other_app(json!({"labels": {INSTANCE: "cart"}}), Ownership::Foreign)]
    #[case::stale_owner(
        json!({"labels": {INSTANCE: "checkout"}, "ownerReferences": controlled_by("old")}),
        Ownership::Foreign
    )]
    #[case::terminating(
        json!({"labels": {INSTANCE: "checkout"}, "deletionTimestamp": "2026-01-01T00:00:00Z"}),
        Ownership::Foreign
    )]
    fn adopts_only_labeled_objects_without_a_controller(
        #[case] metadata: Value,
        #[case] expected: Ownership,
    ) {
        let metadata = serde_json::from_value(metadata).unwrap();
        assert_eq!(plan(&json!({})).owner().ownership(&metadata), expected);
    }

    #[rstest]
    #[case::operators("checkout-dapr", json!({ENABLED: "true"}), Ownership::Orphan)]
    #[case::users("checkout-dapr", json!({}), Ownership::Foreign)]
    #[case::other_name("checkout-shared", json!({ENABLED: "true"}), Ownership::Foreign)]
    #[case::former_instances(
        "checkout-dapr", json!({ENABLED: "true", INSTANCE: "checkout"}), Ownership::Foreign
    )]
    fn takes_over_only_the_service_of_the_sidecars(
        #[case] name: &str,
        #[case] labels: Value,
        #[case] expected: Ownership,
    ) {
        let metadata = json!({
            "name": name, "labels": labels, "annotations": {APP_ID: "checkout"},
            "ownerReferences": controlled_by("workload"),
        });
        let metadata = serde_json::from_value(metadata).unwrap();
        let owner = plan(&json!({})).owner();
        assert_eq!(owner.ownership(&metadata), expected);
        if expected == Ownership::Orphan {
            let patch = owner.adoption(&metadata)["metadata"].take();
            assert_eq!(patch["ownerReferences"], json!([owner.reference]));
            assert_eq!(patch["labels"], json!({INSTANCE: "checkout"}));
        }
    }
}
