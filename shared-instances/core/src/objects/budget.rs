//! Builds the `PodDisruptionBudget` of a shared instance.

use k8s_openapi::api::policy::v1::{PodDisruptionBudget, PodDisruptionBudgetSpec};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use trilby_crds::shared_instance::Strategy;

use super::metadata::{metadata, selector};
use crate::plan::Plan;

/// Builds the `PodDisruptionBudget` for the Deployment strategy. The budget allows one eviction at
/// a time. Even an instance with a single replica therefore cannot block a node drain indefinitely.
pub(super) fn disruption(plan: &Plan) -> Option<PodDisruptionBudget> {
    (plan.strategy() == Strategy::Deployment).then(|| PodDisruptionBudget {
        metadata: metadata(plan, plan.names.instance()),
        spec: Some(PodDisruptionBudgetSpec {
            max_unavailable: Some(IntOrString::Int(1)),
            selector: Some(selector(plan)),
            unhealthy_pod_eviction_policy: Some("AlwaysAllow".to_owned()),
            ..PodDisruptionBudgetSpec::default()
        }),
        status: None,
    })
}
