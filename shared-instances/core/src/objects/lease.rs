//! Builds the Lease that the replicas of a shared instance use to elect a leader. The leader
//! delivers the events of exclusive bindings.

use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use trilby_proxy_core::{exclusive::EXCLUSIVE, lanes::EVENT_LIMITS};

use super::inputs::TemplateInputs;
use super::metadata::metadata;
use crate::plan::Plan;

/// Builds the Lease of a shared instance.
///
/// The spec is left empty, because the replicas record the leader there. Annotations list the
/// exclusive bindings and the limits of Components. The replicas already watch the Lease, so they see
/// changes immediately. They need no restart and no extra permissions.
pub(super) fn lease(plan: &Plan, inputs: &TemplateInputs) -> Result<Lease, serde_json::Error> {
    let bindings = serde_json::to_string(&inputs.exclusive.routes)?;
    let limits = serde_json::to_string(&inputs.event_limits)?;
    let annotations = [
        (EXCLUSIVE.to_owned(), bindings),
        (EVENT_LIMITS.to_owned(), limits),
    ];
    Ok(Lease {
        metadata: ObjectMeta {
            annotations: Some(annotations.into()),
            ..metadata(plan, plan.names.instance())
        },
        spec: None,
    })
}
