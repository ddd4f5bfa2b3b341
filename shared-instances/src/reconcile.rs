//! Carries out the actions that were decided for the shared instance of an app.

use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::jiff::SignedDuration;
use tokio::time::Instant;
use trilby_model::NamespacedName;
use trilby_runtime::chain;
use trilby_shared_instances_core::{Action, AppliedObjects, Notice, RelayKeys, Tokens};

use crate::context::Context;
use crate::error::ReconcileError;
use crate::reconciler::{ReconcileJob, Reconciler};

/// Minimum time between two checks of the Secrets of issued API keys. Each check takes one request
/// per key, so it must not run whenever a pod changes.
const SECRET_CHECK_INTERVAL: Duration = Duration::from_mins(5);

/// The state of an app between reconciliations.
#[derive(Debug, Default)]
pub(crate) struct State {
    pub(crate) applied: AppliedObjects,
    /// The last content of the token Secret, from which a deleted Secret is restored.
    credentials: Option<(Tokens, RelayKeys)>,
    /// The Events of the previous reconciliation, kept so that they are not published twice.
    pub(crate) notices: Vec<Notice>,
    /// The last time at which the Secrets of all API keys were read.
    secrets_checked: Option<Instant>,
    /// True if the last reconciliation failed.
    has_failed: bool,
}

/// The result of one reconciliation.
pub(crate) struct Reconciled {
    pub(crate) app: NamespacedName,
    pub(crate) state: State,
    /// The error, if the reconciliation failed. Otherwise, the time until the app must be
    /// reconciled again even if no object changes.
    pub(crate) result: Result<Option<Duration>, ReconcileError>,
}

/// Publishes the job's new Events, then runs its actions in order.
pub(crate) async fn reconcile(
    context: Arc<Context>,
    app: NamespacedName,
    job: ReconcileJob,
    mut state: State,
) -> Reconciled {
    tracing::debug!(
        namespace = &*app.namespace,
        app_id = &*app.name,
        reason = job.decision.reason,
        "reconciling a shared instance"
    );
    for notice in &job.new_notices {
        tracing::debug!(
            kind = notice.regarding.kind,
            name = notice.regarding.name,
            reason = notice.reason.name(),
            "found a problem"
        );
        context
            .events
            .publish(&notice.regarding, "Bind", notice.reason, &notice.note)
            .await;
    }
    let checks_secrets = state
        .secrets_checked
        .is_none_or(|time| time.elapsed() >= SECRET_CHECK_INTERVAL);
    let mut reconciler = Reconciler {
        checks_secrets,
        is_retry: state.has_failed,
        context: &context,
        app: &app,
        applied: &mut state.applied,
        credentials: &mut state.credentials,
        requeue_after: job.decision.requeue_after.map(SignedDuration::unsigned_abs),
    };
    let result = run(&mut reconciler, job).await;
    let result = result.map(|()| reconciler.requeue_after);
    // A check that failed is repeated once, with the first retry.
    if checks_secrets && (result.is_ok() || state.has_failed) {
        state.secrets_checked = Some(Instant::now());
    }
    state.has_failed = result.is_err();
    Reconciled { app, state, result }
}

/// Runs all actions of the job, even if one fails. Returns the first error.
async fn run(reconciler: &mut Reconciler<'_>, mut job: ReconcileJob) -> Result<(), ReconcileError> {
    let mut result = Ok(());
    for action in std::mem::take(&mut job.decision.actions) {
        let done = match action {
            Action::Create(instance) => {
                reconciler.create(&instance, &job.decision.requesters).await
            }
            Action::Annotate { name, patch } => reconciler.annotate(&name, &patch).await,
            Action::Scale { name, patch } => reconciler.scale(&name, &patch).await,
            Action::Adopt { owner, objects } => reconciler.adopt(&owner, &objects).await,
            Action::SetStrategy { name, strategy } => {
                reconciler.set_strategy(&name, strategy).await
            }
            Action::Apply(plan) => reconciler.apply(&plan, &job).await,
            Action::HandOver(patch) => reconciler.hand_over(&patch).await,
            Action::UpdateStatus { name, status } => reconciler.update_status(&name, &status).await,
            Action::Issue(plan) => reconciler.issue(&plan).await,
            Action::RemoveReports { name, pods } => reconciler.remove_reports(&name, pods).await,
            Action::Remove { object, uid } => reconciler.delete_object(&object, &uid).await,
            Action::Delete { name, uid, version } => reconciler.delete(&name, uid, version).await,
        };
        if result.is_ok() {
            result = done;
        } else if let Err(error) = done {
            tracing::debug!(error = chain(&error), "another action failed too");
        }
    }
    result
}

#[cfg(test)]
mod tests;
