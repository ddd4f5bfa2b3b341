//! The `WorkflowAccessPolicy` resource, which controls access to workflows and activities across
//! apps.

use kube_core::ObjectMeta;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::resource::resource;
use crate::schema;
use crate::status::Status;

/// A `WorkflowAccessPolicy` protects the apps listed in `scopes`. It controls which calling apps
/// may operate on the workflows and activities of the protected apps.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct WorkflowAccessPolicy {
    /// Standard Kubernetes object metadata.
    #[serde(default)]
    #[schemars(schema_with = "schema::object")]
    pub metadata: ObjectMeta,
    /// Access rules of the policy. An operation is denied unless a rule allows it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spec: Option<WorkflowAccessPolicySpec>,
    /// App IDs that this policy protects. If empty, it protects all apps in the namespace.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scopes: Option<Vec<String>>,
    /// Conditions that the operator reports for this `WorkflowAccessPolicy`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<Status>,
}

resource!(
    WorkflowAccessPolicy,
    "WorkflowAccessPolicy",
    "workflowaccesspolicies",
    "v1alpha1"
);

/// The access rules of a policy. An operation is denied unless a rule allows it.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct WorkflowAccessPolicySpec {
    /// Access rules. An operation is allowed if at least one rule matches it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 100))]
    pub rules: Option<Vec<AccessRule>>,
}

/// A rule that grants a set of apps access to workflows and activities.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [{
    "rule": "(has(self.workflows) && self.workflows.size() > 0) || (has(self.activities) && self.activities.size() > 0)",
    "message": "a rule must have at least one entry in workflows or activities",
}]))]
pub struct AccessRule {
    /// Calling apps that the rule applies to.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required, length(min = 1, max = 100))]
    pub callers: Option<Vec<Caller>>,
    /// Workflows that the callers may operate on.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 100))]
    pub workflows: Option<Vec<WorkflowRule>>,
    /// Activities that the callers may schedule.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 100))]
    pub activities: Option<Vec<ActivityRule>>,
}

/// A calling app.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Caller {
    /// App ID of the calling app.
    #[serde(rename = "appID", skip_serializing_if = "Option::is_none")]
    #[schemars(required, length(min = 1, max = 256))]
    pub app_id: Option<String>,
}

/// A rule that allows operations on the workflows with a matching name.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [{
    "rule": "!has(self.requires) || self.requires.size() == 0 || (self.operations.size() == 1 && self.operations[0] == 'schedule')",
    "message": "requires is allowed only if schedule is the only entry in operations",
}]))]
pub struct WorkflowRule {
    /// Name of the workflow, or a glob pattern.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required, length(min = 1, max = 256))]
    pub name: Option<String>,
    /// Operations that the callers may perform on the workflow.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required, length(min = 1, max = 8), extend("x-kubernetes-list-type" = "set"))]
    pub operations: Option<Vec<Operation>>,
    /// Events that the caller's workflow history must contain, in this order.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 20))]
    pub requires: Option<Vec<RequiredEvent>>,
}

/// A rule that allows callers to schedule the activities with a matching name.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ActivityRule {
    /// Name of the activity, or a glob pattern.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required, length(min = 1, max = 256))]
    pub name: Option<String>,
    /// Events that the caller's workflow history must contain, in this order.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 20))]
    pub requires: Option<Vec<RequiredEvent>>,
}

/// An operation on a workflow.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Operation {
    /// Starts a workflow instance.
    Schedule,
    /// Terminates a workflow instance.
    Terminate,
    /// Raises an event on a workflow instance.
    Raise,
    /// Pauses a workflow instance.
    Pause,
    /// Resumes a paused workflow instance.
    Resume,
    /// Deletes the state of a workflow instance.
    Purge,
    /// Reads the state of a workflow instance.
    Get,
    /// Reruns a workflow instance from a point in its history.
    Rerun,
}

/// An event that the caller's workflow history must contain.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RequiredEvent {
    /// Type of the history event.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub event_type: Option<EventType>,
    /// Name of the activity, the workflow or the raised event.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required, length(min = 1, max = 256))]
    pub name: Option<String>,
    /// App ID of the app that produced the event.
    #[serde(rename = "appID", skip_serializing_if = "Option::is_none")]
    #[schemars(required, length(min = 1, max = 256))]
    pub app_id: Option<String>,
}

/// The type of an event in a workflow's history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub enum EventType {
    /// An activity started.
    #[serde(rename = "activity.started")]
    ActivityStarted,
    /// An activity completed.
    #[serde(rename = "activity.completed")]
    ActivityCompleted,
    /// A child workflow started.
    #[serde(rename = "workflow.started")]
    WorkflowStarted,
    /// A child workflow completed.
    #[serde(rename = "workflow.completed")]
    WorkflowCompleted,
    /// An external event was raised.
    #[serde(rename = "event.raised")]
    EventRaised,
}
