//! The metadata and the labels that all objects of a shared instance have.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta};
use trilby_model::shared::INSTANCE;

use crate::plan::Plan;

pub(super) fn metadata(plan: &Plan, name: String) -> ObjectMeta {
    ObjectMeta {
        name: Some(name),
        namespace: Some(plan.namespace.clone()),
        labels: Some(labels(plan)),
        owner_references: Some(vec![plan.owner().reference]),
        ..ObjectMeta::default()
    }
}

/// Returns the labels of the shared instance's objects and pods.
pub(super) fn labels(plan: &Plan) -> BTreeMap<String, String> {
    BTreeMap::from([(INSTANCE.to_owned(), plan.names.app_id().to_owned())])
}

pub(super) fn selector(plan: &Plan) -> LabelSelector {
    LabelSelector {
        match_labels: Some(labels(plan)),
        ..LabelSelector::default()
    }
}
