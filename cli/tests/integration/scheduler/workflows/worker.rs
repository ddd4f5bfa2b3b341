//! A workflow worker that can leave chosen work items unanswered, so that their reminders stay stored.
//!
//! The name of a workflow selects its only step. The workflow completes when that step has ended.
//!
//! | Name | Step |
//! |---|---|
//! | `timer` | Waits for an hour. |
//! | `approval` | Waits for the event `go`, with a timeout of an hour. |
//! | `activity` | Runs an activity. |
//! | `remote` | Runs an activity in the app `remote`. |
//! | `parent` | Runs an `approval` with the ID `<ID>:0000`. |
//! | `failure` | Fails at once. |

use std::{collections::BTreeSet, time::SystemTime};

use dapr_durabletask_proto::{
    ActivityResponse, CompleteWorkflowAction, CreateChildWorkflowAction, CreateTimerAction,
    GetWorkItemsRequest, OrchestrationStatus, ScheduleTaskAction, TaskRouter,
    TimerOriginExternalEvent, WorkflowAction, WorkflowRequest, WorkflowResponse,
    create_timer_action::Origin, history_event::EventType,
    task_hub_sidecar_service_client::TaskHubSidecarServiceClient, work_item::Request,
    workflow_action::WorkflowActionType,
};
use tokio::sync::watch;
use tonic::{Status, transport::Channel};
use trilby_runtime::now;

use crate::scheduler::fixture::HOUR;

pub(super) type Client = TaskHubSidecarServiceClient<Channel>;
/// The instances whose work items wait, and `<ID>/activity` for the activities that wait.
pub(super) type Stalled = BTreeSet<String>;

/// Works until the sidecar exits.
pub(super) async fn work(
    mut client: Client,
    stalled: watch::Receiver<Stalled>,
) -> Result<(), Status> {
    let items = client.get_work_items(GetWorkItemsRequest::default());
    let mut items = items.await?.into_inner();
    let mut answers = tokio::task::JoinSet::new();
    while let Some(item) = items.message().await? {
        if let Some(request) = item.request {
            let token = item.completion_token;
            answers.spawn(answer(client.clone(), request, token, stalled.clone()));
        }
    }
    Ok(())
}

pub(super) fn in_an_hour() -> prost_types::Timestamp {
    SystemTime::from(now() + HOUR).into()
}

async fn answer(
    mut client: Client,
    request: Request,
    completion_token: String,
    mut stalled: watch::Receiver<Stalled>,
) -> Option<()> {
    let mut wait = async |key: &str| {
        let released = stalled.wait_for(|keys| !keys.contains(key)).await;
        released.ok().map(drop)
    };
    match request {
        Request::WorkflowRequest(request) => {
            wait(&request.instance_id).await?;
            let response = WorkflowResponse {
                actions: next_action(&request).into_iter().collect(),
                instance_id: request.instance_id,
                completion_token,
                ..WorkflowResponse::default()
            };
            client.complete_workflow_task(response).await.ok()?;
        }
        Request::ActivityRequest(request) => {
            let instance_id = request.workflow_instance?.instance_id;
            wait(&format!("{instance_id}/activity")).await?;
            let response = ActivityResponse {
                instance_id,
                task_id: request.task_id,
                completion_token,
                ..ActivityResponse::default()
            };
            client.complete_activity_task(response).await.ok()?;
        }
        Request::HealthPing(_) => {}
    }
    Some(())
}

fn next_action(request: &WorkflowRequest) -> Option<WorkflowAction> {
    let events = request.past_events.iter().chain(&request.new_events);
    let mut action = None;
    for event in events.filter_map(|event| event.event_type.as_ref()) {
        match event {
            EventType::ExecutionStarted(started) => {
                action = Some(step(&started.name, &request.instance_id));
            }
            EventType::TimerCreated(_)
            | EventType::TaskScheduled(_)
            | EventType::ChildWorkflowInstanceCreated(_) => action = None,
            EventType::TimerFired(_)
            | EventType::EventRaised(_)
            | EventType::TaskCompleted(_)
            | EventType::ChildWorkflowInstanceCompleted(_) => {
                return Some(end(OrchestrationStatus::Completed));
            }
            EventType::ExecutionTerminated(_) => return Some(end(OrchestrationStatus::Terminated)),
            _ => {}
        }
    }
    action
}

fn step(name: &str, instance_id: &str) -> WorkflowAction {
    let event = Origin::ExternalEvent(TimerOriginExternalEvent { name: "go".into() });
    let kind = match name {
        "timer" | "approval" => WorkflowActionType::CreateTimer(CreateTimerAction {
            fire_at: Some(in_an_hour()),
            origin: (name == "approval").then_some(event),
            name: None,
        }),
        "activity" | "remote" => WorkflowActionType::ScheduleTask(ScheduleTaskAction {
            name: "step".into(),
            ..ScheduleTaskAction::default()
        }),
        "parent" => WorkflowActionType::CreateChildWorkflow(CreateChildWorkflowAction {
            instance_id: format!("{instance_id}:0000"),
            name: "approval".into(),
            ..CreateChildWorkflowAction::default()
        }),
        _ => return end(OrchestrationStatus::Failed),
    };
    WorkflowAction {
        id: 0,
        router: (name == "remote").then(|| TaskRouter {
            source_app_id: "shop".into(),
            target_app_id: Some("remote".into()),
            ..TaskRouter::default()
        }),
        workflow_action_type: Some(kind),
    }
}

fn end(status: OrchestrationStatus) -> WorkflowAction {
    let completion = CompleteWorkflowAction {
        workflow_status: status.into(),
        ..CompleteWorkflowAction::default()
    };
    WorkflowAction {
        id: 1,
        router: None,
        workflow_action_type: Some(WorkflowActionType::CompleteWorkflow(completion)),
    }
}
