//! The status that all Dapr resource kinds share.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// The status that the operator reports for a Dapr resource.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Status {
    /// Generation of the resource that the operator has checked. Set only with the Helm value
    /// `dapr_operator.resourceStatus.strictReadiness`. Each condition always has its own generation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Conditions of the resource, with at most one entry per type.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"]))]
    pub conditions: Option<Vec<Condition>>,
}

/// The state of one aspect of a resource.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(extend("required" = ["type", "status", "reason", "message", "lastTransitionTime"]))]
pub struct Condition {
    /// Type of the condition, such as `Valid`.
    #[serde(rename = "type")]
    pub type_: String,
    /// Status of the condition: `True`, `False` or `Unknown`.
    #[schemars(extend("enum" = ["True", "False", "Unknown"]))]
    pub status: String,
    /// Machine-readable reason for the status, such as `SecretNotFound`.
    pub reason: String,
    /// Human-readable explanation of the status, including how to fix a problem.
    pub message: String,
    /// Generation of the resource that this condition describes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Time at which the status last changed.
    #[schemars(extend("format" = "date-time"))]
    pub last_transition_time: String,
}

/// Returns the default status of a kind that does not work until its controller has processed it.
/// Without a status, kstatus would report a new object as ready.
///
/// Dapr's kinds have no default, because they also work if no operator writes their status.
pub(crate) fn unobserved() -> Value {
    json!({"observedGeneration": -1})
}
