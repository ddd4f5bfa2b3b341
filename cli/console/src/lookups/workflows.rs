//! Searches, reads and changes the workflow instances of a sidecar's app.

use dapr_durabletask_proto::{RaiseEventRequest, RerunWorkflowFromEventRequest, TerminateRequest};
use futures::StreamExt;
use trilby_check::Workflows;
use trilby_check_core::workflow::{History, Instance};
use trilby_console_core::workflow::{Action, InstanceSearch, Instances};
use trilby_runtime::{BoxError, chain};

/// Maximum number of batches per search. It ends a search whose batches are all empty.
const MAX_BATCHES: usize = 50;

pub(super) async fn search(
    workflows: Workflows,
    search: &InstanceSearch,
) -> Result<Instances, BoxError> {
    let mut found = Instances {
        next: search.after.clone(),
        ..Instances::default()
    };
    for _ in 0..MAX_BATCHES {
        let mut batch = Box::pin(workflows.batch(&mut found.next).await?);
        while let Some(state) = batch.next().await {
            match state {
                Ok(instance) => search.examine(&instance, &mut found),
                Err(error) => {
                    tracing::debug!(error = chain(&*error), "failed to read a workflow instance");
                    found.unreadable += 1;
                }
            }
        }
        if !found.wants_more() {
            break;
        }
    }
    Ok(found)
}

pub(super) async fn instance(
    workflows: Workflows,
    id: &str,
) -> Result<Option<(Box<Instance>, Result<History, String>)>, BoxError> {
    let Some(instance) = workflows.state(id.to_owned(), true).await? else {
        return Ok(None);
    };
    let history = workflows.history(id).await.map_err(|error| chain(&*error));
    Ok(Some((Box::new(instance), history)))
}

/// Applies `action`. Returns the ID of the instance that shows its effect.
pub(super) async fn apply(
    workflows: Workflows,
    id: String,
    action: Action,
) -> Result<String, BoxError> {
    let instance_id = id.clone();
    match action {
        Action::Terminate => {
            let request = TerminateRequest {
                instance_id,
                recursive: true,
                ..TerminateRequest::default()
            };
            Workflows::message(workflows.client().terminate_instance(request).await).map(|_| id)
        }
        Action::Raise { name, data } => {
            let request = RaiseEventRequest {
                instance_id,
                name,
                input: data,
                router: None,
            };
            Workflows::message(workflows.client().raise_event(request).await).map(|_| id)
        }
        Action::Rerun(event_id) => {
            let request = RerunWorkflowFromEventRequest {
                source_instance_id: instance_id,
                event_id,
                ..RerunWorkflowFromEventRequest::default()
            };
            let response =
                Workflows::message(workflows.client().rerun_workflow_from_event(request).await);
            response.map(|response| response.new_instance_id)
        }
    }
}
