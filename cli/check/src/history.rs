//! Converts the messages of the workflow API to the types of the core.

use dapr_durabletask_proto::history_event::EventType;
use dapr_durabletask_proto::timer_created_event::Origin;
use dapr_durabletask_proto::{
    HistoryEvent, OrchestrationStatus, TaskFailureDetails, WorkflowState,
};
use jiff::Timestamp;
use prost::{DecodeError, Message};
use trilby_check_core::workflow::{Change, Event, History, Instance, Status, StepKind};

/// The response to `GetInstanceHistory`, with events that are still encoded. A decoded event takes
/// hundreds of bytes, even if it is empty.
#[derive(Message)]
pub(crate) struct EncodedHistory {
    #[prost(bytes = "vec", repeated, tag = "1")]
    events: Vec<Vec<u8>>,
}

impl EncodedHistory {
    pub(crate) fn into_history(self) -> Result<History, DecodeError> {
        let mut history = History::default();
        for bytes in self.events {
            let decoded = HistoryEvent::decode(&*bytes)?;
            if let Some(EventType::ExecutionStarted(started)) = &decoded.event_type {
                history.has_parent = started.parent_instance.is_some();
            }
            history.events.extend(event(decoded));
        }
        Ok(history)
    }
}

pub(crate) fn instance(state: WorkflowState) -> Instance {
    let status = match state.workflow_status() {
        OrchestrationStatus::Running | OrchestrationStatus::ContinuedAsNew => Status::Running,
        OrchestrationStatus::Completed => Status::Completed,
        OrchestrationStatus::Failed => Status::Failed,
        OrchestrationStatus::Canceled | OrchestrationStatus::Terminated => Status::Terminated,
        OrchestrationStatus::Pending => Status::Pending,
        OrchestrationStatus::Suspended => Status::Suspended,
        OrchestrationStatus::Stalled => Status::Stalled,
    };
    Instance {
        id: state.instance_id,
        name: state.name,
        status,
        created: state.created_timestamp.and_then(time),
        updated: state.last_updated_timestamp.and_then(time),
        input: state.input.unwrap_or_default(),
        output: state
            .failure_details
            .map(error)
            .or(state.output)
            .unwrap_or_default(),
    }
}

/// Returns `None` for an event that neither begins nor ends a step.
fn event(event: HistoryEvent) -> Option<Event> {
    // The ID is -1 for events that the workflow's code did not cause.
    let id = u32::try_from(event.event_id).ok();
    let began = |kind, name, input: Option<String>| Change::Began {
        id,
        kind,
        name,
        input: input.unwrap_or_default(),
    };
    let completed = |id: i32, result: Option<String>| {
        Some(Change::Ended(
            id.try_into().ok()?,
            Ok(result.unwrap_or_default()),
        ))
    };
    let failed = |id: i32, details: Option<_>| {
        Some(Change::Ended(
            id.try_into().ok()?,
            Err(details.map_or_default(error)),
        ))
    };
    let change = match event.event_type? {
        EventType::TaskScheduled(task) => began(StepKind::Activity, task.name, task.input),
        EventType::TaskCompleted(task) => completed(task.task_scheduled_id, task.result)?,
        EventType::TaskFailed(task) => failed(task.task_scheduled_id, task.failure_details)?,
        EventType::ChildWorkflowInstanceCreated(child) => {
            let name = format!("{} ({})", child.name, child.instance_id);
            began(StepKind::ChildWorkflow, name, child.input)
        }
        EventType::ChildWorkflowInstanceCompleted(child) => {
            completed(child.task_scheduled_id, child.result)?
        }
        EventType::ChildWorkflowInstanceFailed(child) => {
            failed(child.task_scheduled_id, child.failure_details)?
        }
        EventType::TimerCreated(timer) => {
            let due = timer
                .fire_at
                .and_then(time)
                .map(|due| format!("due {due:.0}"));
            let name = match timer.origin {
                Some(Origin::ExternalEvent(awaited)) => awaited.name,
                _ => timer.name.unwrap_or_default(),
            };
            began(StepKind::Timer, name, due)
        }
        EventType::TimerFired(timer) => completed(timer.timer_id, None)?,
        EventType::EventRaised(raised) => began(StepKind::Event, raised.name, raised.input),
        _ => return None,
    };
    let time = time(event.timestamp?)?;
    Some(Event { time, change })
}

fn error(details: TaskFailureDetails) -> String {
    let text = format!("{}: {}", details.error_type, details.error_message);
    let lines = [text].into_iter().chain(details.stack_trace);
    lines.collect::<Vec<_>>().join("\n")
}

fn time(time: prost_types::Timestamp) -> Option<Timestamp> {
    Timestamp::new(time.seconds, time.nanos).ok()
}
