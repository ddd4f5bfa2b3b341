//! Decides which jobs are rejected first when space runs out.
//!
//! daprd acknowledges a workflow's job only after it has stored the next one. If that next job were
//! rejected, the workflow could neither finish nor be terminated, and would never free its space.
//! daprd also repeats a whole workflow step if one of its jobs is rejected, which can run an
//! activity twice (`pkg/actors/targets/workflow/orchestrator/run.go`).

use crate::{
    name::{self, WORKFLOW_TYPE_PREFIX},
    record::{JobMetadata, Target},
};

/// The rank of a new job among the jobs that compete for space, from lowest to highest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Priority {
    /// An app's job, an actor reminder, or the start of a workflow.
    NewWork,
    /// An activity or a child workflow of a running workflow.
    WorkflowStep,
    /// A result, event, timer or termination for a running workflow.
    WorkflowEvent,
}

// === impl Priority ===

impl Priority {
    /// Returns the priority of a job, given its metadata and its plain name.
    pub fn of(metadata: &JobMetadata, job_name: &str) -> Self {
        let Ok(Target::Actor(actor)) = name::target(metadata) else {
            return Self::NewWork;
        };
        let is_start = job_name.starts_with("start-");
        if !actor.r#type.starts_with(WORKFLOW_TYPE_PREFIX) || (is_start && !is_child(&actor.id)) {
            Self::NewWork
        } else if is_start || actor.r#type.ends_with(".activity") {
            Self::WorkflowStep
        } else {
            Self::WorkflowEvent
        }
    }
}

/// Returns true if an instance ID has a form that the SDKs generate for a child workflow.
///
/// The SDKs for Go, Python and JavaScript append a colon and at least four hexadecimal digits to the
/// parent's ID. Those for Java and .NET derive a UUID of version 5 from it.
fn is_child(instance_id: &str) -> bool {
    let is_hex = |text: &str| text.bytes().all(|digit| digit.is_ascii_hexdigit());
    if let Some((_, number)) = instance_id.rsplit_once(':') {
        return number.len() >= 4 && is_hex(number);
    }
    let digits = instance_id.replace('-', "");
    digits.len() == 32 && is_hex(&digits) && digits.as_bytes()[12] == b'5'
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;
    use crate::record::{JobTargetMetadata, TargetActorReminder};

    const WORKFLOW: &str = "dapr.internal.shop.cart.workflow";
    const ACTIVITY: &str = "dapr.internal.shop.cart.activity";

    #[rstest]
    #[case("cart", "1", "new-event-a", Priority::NewWork)]
    #[case(WORKFLOW, "order:7", "start-a", Priority::NewWork)]
    #[case(WORKFLOW, "order:000a", "start-a", Priority::WorkflowStep)]
    #[case(
        WORKFLOW,
        "886313e1-3b8a-5372-9b90-0c9aee199e5d",
        "start-a",
        Priority::WorkflowStep
    )]
    #[case(
        WORKFLOW,
        "886313e1-3b8a-4372-9b90-0c9aee199e5d",
        "start-a",
        Priority::NewWork
    )]
    #[case(ACTIVITY, "order::1::1", "run-activity", Priority::WorkflowStep)]
    #[case(WORKFLOW, "order", "new-event-a", Priority::WorkflowEvent)]
    #[case(WORKFLOW, "order", "timer-1", Priority::WorkflowEvent)]
    fn ranks_reminders(
        #[case] actor_type: &str,
        #[case] id: &str,
        #[case] name: &str,
        #[case] expected: Priority,
    ) {
        let actor = TargetActorReminder {
            id: id.into(),
            r#type: actor_type.into(),
        };
        let metadata = JobMetadata {
            target: Some(JobTargetMetadata {
                target: Some(Target::Actor(actor)),
            }),
            ..JobMetadata::default()
        };
        assert_eq!(Priority::of(&metadata, name), expected);
    }
}
