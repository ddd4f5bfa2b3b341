//! Concurrency limits and state retention for workflows.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Concurrency limits and state retention for workflows. An omitted limit means unlimited.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Workflow {
    /// Maximum number of concurrent workflow invocations per sidecar. Unlimited if omitted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_concurrent_workflow_invocations: Option<i32>,
    /// Maximum number of concurrent activity invocations per sidecar. Unlimited if omitted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_concurrent_activity_invocations: Option<i32>,
    /// Maximum number of concurrent workflow invocations across all replicas. Unlimited if omitted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub global_max_concurrent_workflow_invocations: Option<i32>,
    /// Maximum number of concurrent activity invocations across all replicas. Unlimited if omitted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub global_max_concurrent_activity_invocations: Option<i32>,
    /// Concurrency limits for individual workflow names. Each limit applies across all replicas.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub workflow_concurrency_limits: Option<Vec<ConcurrencyLimit>>,
    /// Concurrency limits for individual activity names. Each limit applies across all replicas.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub activity_concurrency_limits: Option<Vec<ConcurrencyLimit>>,
    /// Retention periods for the state of finished workflows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state_retention_policy: Option<StateRetention>,
}

/// The concurrency limit for one workflow or activity name.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ConcurrencyLimit {
    /// Name of the workflow or the activity.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Maximum number of concurrent invocations across all replicas.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_concurrent: Option<i32>,
}

/// Retention periods for the state of finished workflows.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StateRetention {
    /// Retention period for workflows in any terminal state, as a Go duration.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub any_terminal: Option<String>,
    /// Retention period for completed workflows, as a Go duration.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub completed: Option<String>,
    /// Retention period for failed workflows, as a Go duration.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed: Option<String>,
    /// Retention period for terminated workflows, as a Go duration.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub terminated: Option<String>,
}
