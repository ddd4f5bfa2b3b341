//! Five workflows, selected by name.
//!
//! - `chain` runs activities in sequence. Its input is the number of activities.
//! - `fan` runs activities in parallel. Its input is the number of activities.
//! - `document` runs two activities with a timer of 0 s between them. Each activity gets the
//!   workflow's input.
//! - `stall` runs one activity and then schedules nothing, like a workflow whose last step daprd has
//!   mixed up.
//! - Any other name runs the activity `begin`, waits for a timer, and runs the activity `end`. Its
//!   input is the timer's duration in seconds.
//!
//! Each workflow step is recorded. If daprd is interrupted before it receives an activity's result,
//! the activity runs again. To avoid such repeats, a test that counts activities kills a process
//! only while the workflow waits for its timer.

use crate::app::App;
use crate::flags::Flags;
use crate::sidecar::TOKEN_HEADER;
use dapr_durabletask_proto::{
    ActivityRequest, ActivityResponse, CompleteWorkflowAction, CreateTimerAction,
    ExecutionStartedEvent, GetWorkItemsRequest, HistoryEvent, OrchestrationStatus,
    ScheduleTaskAction, WorkItem, WorkflowAction, WorkflowRequest, WorkflowResponse,
    history_event::EventType, task_hub_sidecar_service_client::TaskHubSidecarServiceClient,
    work_item::Request, workflow_action::WorkflowActionType,
};
use prost_types::Timestamp;
use serde_json::json;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tonic::Status;
use tonic::metadata::AsciiMetadataValue;
use tonic::service::{Interceptor, interceptor::InterceptedService};
use tonic::transport::{Channel, Endpoint};

/// Delay between attempts to connect while daprd is unavailable or restarting.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) type Sidecar = TaskHubSidecarServiceClient<InterceptedService<Channel, Token>>;

/// Adds the API token, if there is one, to each call.
#[derive(Clone)]
pub(crate) struct Token(Option<AsciiMetadataValue>);

impl Interceptor for Token {
    fn call(&mut self, mut request: tonic::Request<()>) -> Result<tonic::Request<()>, Status> {
        if let Some(token) = self.0.clone() {
            request.metadata_mut().insert(TOKEN_HEADER, token);
        }
        Ok(request)
    }
}

/// Returns a client for daprd's gRPC API, on localhost or at a remote endpoint.
pub(crate) fn sidecar(flags: &Flags) -> anyhow::Result<Sidecar> {
    let localhost = || format!("http://127.0.0.1:{}", flags.dapr_grpc_port);
    let url = flags.dapr_grpc_endpoint.clone().unwrap_or_else(localhost);
    let channel = Endpoint::from_shared(url)?.connect_lazy();
    let token = flags
        .dapr_api_token
        .as_deref()
        .map(str::parse)
        .transpose()?;
    Ok(TaskHubSidecarServiceClient::with_interceptor(
        channel,
        Token(token),
    ))
}

/// Processes work items from daprd forever, reconnecting after errors.
pub(crate) async fn serve(app: Arc<App>, mut sidecar: Sidecar) -> ! {
    loop {
        if let Err(status) = work(&app, &mut sidecar).await {
            println!("workflows: {}", status.message());
        }
        sleep(RETRY_INTERVAL).await;
    }
}

async fn work(app: &Arc<App>, sidecar: &mut Sidecar) -> Result<(), Status> {
    let request = GetWorkItemsRequest::default();
    let mut items = sidecar.get_work_items(request).await?.into_inner();
    let mut activities = JoinSet::new();
    while let Some(item) = items.message().await? {
        while activities.try_join_next().is_some() {}
        let WorkItem {
            request,
            completion_token: token,
        } = item;
        match request {
            Some(Request::WorkflowRequest(request)) => {
                let response = advance(&request, token);
                let sets_timer = response.actions.iter().any(is_timer);
                sidecar.complete_workflow_task(response).await?;
                if sets_timer {
                    let event = json!({"workflow": request.instance_id, "timer": "set"});
                    app.record(event).await.map_err(Status::unavailable)?;
                }
            }
            Some(Request::ActivityRequest(request)) => {
                activities.spawn(act(Arc::clone(app), sidecar.clone(), request, token));
            }
            Some(Request::HealthPing(_)) | None => {}
        }
    }
    Ok(())
}

/// Runs an activity. daprd redelivers an activity that is not completed.
async fn act(app: Arc<App>, mut sidecar: Sidecar, request: ActivityRequest, token: String) {
    let instance_id = request.workflow_instance.unwrap_or_default().instance_id;
    let event = json!({"workflow": instance_id, "activity": request.name});
    if app.record(event).await.is_err() {
        return;
    }
    let response = ActivityResponse {
        instance_id,
        task_id: request.task_id,
        completion_token: token,
        ..ActivityResponse::default()
    };
    if let Err(status) = sidecar.complete_activity_task(response).await {
        println!("workflows: {}", status.message());
    }
}

/// Returns a workflow's next actions, based on its history. Returns no actions while a step (an
/// activity or a timer) is running.
///
/// daprd starts a step before persisting the step's start event. If daprd crashes in between, the
/// step's result arrives without a start event. daprd keeps that result only if the app requests
/// the step again, as an SDK does during replay.
fn advance(request: &WorkflowRequest, token: String) -> WorkflowResponse {
    let events: Vec<_> = [&request.past_events, &request.new_events]
        .into_iter()
        .flatten()
        .collect();
    let kinds = events.iter().filter_map(|event| event.event_type.as_ref());
    let is_begun = |kind: &&EventType| {
        matches!(
            kind,
            EventType::TaskScheduled(_) | EventType::TimerCreated(_)
        )
    };
    let is_done =
        |kind: &&EventType| matches!(kind, EventType::TaskCompleted(_) | EventType::TimerFired(_));
    let begun = kinds.clone().filter(is_begun).count();
    let done = kinds.clone().filter(is_done).count();
    // daprd leaves it to the app to end a terminated workflow.
    let is_terminated = |kind: &EventType| matches!(kind, EventType::ExecutionTerminated(_));
    let actions = if kinds.clone().any(is_terminated) {
        vec![action(begun, complete(OrchestrationStatus::Terminated))]
    } else if let Some(width) = fan_width(&events).filter(|width| done < *width) {
        let branch = |id| action(id, schedule(&format!("branch-{id}"), None));
        (begun..width).map(branch).collect()
    } else if begun > 0 && started(&events).is_some_and(|started| started.name == "stall") {
        Vec::new()
    } else {
        (begun..=done).map(|id| step(id, &events)).collect()
    };
    WorkflowResponse {
        instance_id: request.instance_id.clone(),
        actions,
        completion_token: token,
        ..WorkflowResponse::default()
    }
}

fn started<'e>(events: &[&'e HistoryEvent]) -> Option<&'e ExecutionStartedEvent> {
    events.iter().find_map(|event| match &event.event_type {
        Some(EventType::ExecutionStarted(started)) => Some(started),
        _ => None,
    })
}

/// Returns the number of activities of a `fan` workflow, or `None` for any other workflow.
fn fan_width(events: &[&HistoryEvent]) -> Option<usize> {
    let started = started(events).filter(|started| started.name == "fan")?;
    started.input.as_ref()?.parse().ok()
}

fn step(id: usize, events: &[&HistoryEvent]) -> WorkflowAction {
    let started = started(events);
    let text = started.and_then(|started| started.input.as_ref());
    let number: u32 = text.and_then(|text| text.parse().ok()).unwrap_or(1);
    let name = started.map_or("", |started| &started.name);
    let activity_input = if name == "document" { text } else { None };
    let kind = match (matches!(name, "chain" | "fan"), id) {
        (true, _) if id < number as usize => schedule("step", None),
        (false, 0) => schedule("begin", activity_input),
        (false, 1) if activity_input.is_some() => timer(0, events),
        (false, 1) => timer(number.into(), events),
        (false, 2) => schedule("end", activity_input),
        _ => complete(OrchestrationStatus::Completed),
    };
    action(id, kind)
}

fn action(id: usize, kind: WorkflowActionType) -> WorkflowAction {
    WorkflowAction {
        id: i32::try_from(id).unwrap_or_default(),
        workflow_action_type: Some(kind),
        ..WorkflowAction::default()
    }
}

fn schedule(activity: &str, input: Option<&String>) -> WorkflowActionType {
    WorkflowActionType::ScheduleTask(ScheduleTaskAction {
        name: activity.to_owned(),
        input: input.cloned(),
        ..ScheduleTaskAction::default()
    })
}

/// Creates a timer that fires `seconds` after the workflow last resumed. The resume time is the
/// same in every replay.
fn timer(seconds: i64, events: &[&HistoryEvent]) -> WorkflowActionType {
    let last = events
        .iter()
        .filter(|event| matches!(event.event_type, Some(EventType::WorkflowStarted(_))))
        .filter_map(|event| event.timestamp)
        .next_back()
        .unwrap_or_default();
    WorkflowActionType::CreateTimer(CreateTimerAction {
        fire_at: Some(Timestamp {
            seconds: last.seconds + seconds,
            ..last
        }),
        ..CreateTimerAction::default()
    })
}

fn is_timer(action: &WorkflowAction) -> bool {
    let kind = &action.workflow_action_type;
    matches!(kind, Some(WorkflowActionType::CreateTimer(_)))
}

fn complete(status: OrchestrationStatus) -> WorkflowActionType {
    WorkflowActionType::CompleteWorkflow(CompleteWorkflowAction {
        workflow_status: status.into(),
        ..CompleteWorkflowAction::default()
    })
}

#[cfg(test)]
mod tests {
    use dapr_durabletask_proto::{
        TaskCompletedEvent, TaskScheduledEvent, TimerCreatedEvent, TimerFiredEvent,
        WorkflowStartedEvent,
    };

    use super::*;

    fn event(seconds: i64, event_type: EventType) -> HistoryEvent {
        HistoryEvent {
            timestamp: Some(Timestamp { seconds, nanos: 0 }),
            event_type: Some(event_type),
            ..HistoryEvent::default()
        }
    }

    #[test]
    fn creates_timer_after_first_activity_and_waits_for_it() {
        let history = [
            event(
                10,
                EventType::WorkflowStarted(WorkflowStartedEvent::default()),
            ),
            event(
                10,
                EventType::ExecutionStarted(ExecutionStartedEvent {
                    input: Some("5".to_owned()),
                    ..ExecutionStartedEvent::default()
                }),
            ),
            event(10, EventType::TaskScheduled(TaskScheduledEvent::default())),
            event(
                20,
                EventType::WorkflowStarted(WorkflowStartedEvent::default()),
            ),
            event(20, EventType::TaskCompleted(TaskCompletedEvent::default())),
            event(20, EventType::TimerCreated(TimerCreatedEvent::default())),
            event(25, EventType::TimerFired(TimerFiredEvent::default())),
        ];
        let after = |events: usize| {
            let request = WorkflowRequest {
                past_events: history[..events].to_vec(),
                ..WorkflowRequest::default()
            };
            advance(&request, String::new()).actions.pop()
        };
        assert!(after(3).is_none() && after(6).is_none());
        let Some(WorkflowActionType::CreateTimer(timer)) =
            after(5).and_then(|action| action.workflow_action_type)
        else {
            unreachable!("expected a timer action");
        };
        assert_eq!(timer.fire_at.map(|at| at.seconds), Some(25));
        assert_eq!(after(7).map(|action| action.id), Some(2));
    }

    #[test]
    fn requests_step_again_if_result_precedes_start_event() {
        let new_events = [
            EventType::ExecutionStarted(ExecutionStartedEvent::default()),
            EventType::TaskCompleted(TaskCompletedEvent::default()),
        ];
        let request = WorkflowRequest {
            new_events: new_events.map(|kind| event(10, kind)).into(),
            ..WorkflowRequest::default()
        };
        let actions = advance(&request, String::new()).actions;
        assert_eq!(
            actions.iter().map(|action| action.id).collect::<Vec<_>>(),
            [0, 1]
        );
    }
}
