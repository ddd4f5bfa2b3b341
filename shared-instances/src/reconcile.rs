//! Carries out the actions that were decided for the shared instance of an app.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::Service;
use k8s_openapi::jiff::SignedDuration;
use kube::Api;
use kube::api::{
    ApiResource, DeleteParams, DynamicObject, Patch, PatchParams, PostParams, Preconditions,
};
use serde_json::{Value, json};
use tokio::time::Instant;
use trilby_crds::shared_instance::{SharedInstance, SharedInstanceStatus, Strategy};
use trilby_k8s::{is_conflict, is_missing};
use trilby_shared_instances_core::{
    Action, AppKey, AppliedObjects, Decision, FIELD_MANAGER, Notice, ObjectKey, ObservedObject,
    ServicePatch, may_set_strategy,
};
use trilby_sidecar::Defaults;

use crate::context::Context;

/// Minimum time between two checks of the Secrets of issued API keys. Each check takes one request
/// per key, so it must not run whenever a pod changes.
const SECRET_CHECK_INTERVAL: Duration = Duration::from_mins(5);

/// The state of an app between reconciliations.
#[derive(Debug, Default)]
pub(crate) struct State {
    pub(crate) applied: AppliedObjects,
    /// The Events of the previous reconciliation, kept so that they are not published twice.
    pub(crate) notices: Vec<Notice>,
    /// The last time at which the Secrets of all API keys were read.
    secrets_checked: Option<Instant>,
}

/// The inputs of one reconciliation.
pub(crate) struct ReconcileJob {
    pub(crate) decision: Decision,
    /// Default daprd settings from the annotations of the app's namespace.
    pub(crate) defaults: Defaults,
    /// The observed objects of the shared instance.
    pub(crate) observed: BTreeMap<ObjectKey, ObservedObject>,
    /// Events that have not been published yet.
    pub(crate) new_notices: Vec<Notice>,
}

/// The result of one reconciliation.
pub(crate) struct Reconciled {
    pub(crate) app: AppKey,
    pub(crate) state: State,
    /// The error, if the reconciliation failed. Otherwise, the time until the app must be
    /// reconciled again even if no object changes.
    pub(crate) result: Result<Option<Duration>, ReconcileError>,
}

/// Error returned if a reconciliation fails.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReconcileError {
    /// The API server rejected a request or could not be reached.
    #[error("failed to {operation}")]
    Api {
        operation: String,
        #[source]
        source: kube::Error,
    },
    /// An object could not be serialized to JSON.
    #[error("failed to serialize an object to JSON")]
    Json(#[from] serde_json::Error),
    /// The system's random number generator failed.
    #[error("failed to generate a token")]
    Random,
    /// The trust anchors, which the pod template needs, have not been loaded yet.
    #[error("the trust anchors have not been loaded yet")]
    Anchors,
}

/// Reconciles the shared instance of one app.
pub(crate) struct Reconciler<'a> {
    pub(crate) context: &'a Context,
    pub(crate) app: &'a AppKey,
    pub(crate) applied: &'a mut AppliedObjects,
    /// True if the Secrets of issued API keys are read again, and repaired if necessary.
    pub(crate) checks_secrets: bool,
    /// Time until the app must be reconciled again.
    pub(crate) requeue_after: Option<Duration>,
}

/// Publishes the job's new Events, then runs its actions in order.
pub(crate) async fn reconcile(
    context: Arc<Context>,
    app: AppKey,
    job: ReconcileJob,
    mut state: State,
) -> Reconciled {
    for notice in &job.new_notices {
        publish(&context, notice).await;
    }
    let checks_secrets = state
        .secrets_checked
        .is_none_or(|time| time.elapsed() >= SECRET_CHECK_INTERVAL);
    if checks_secrets {
        state.secrets_checked = Some(Instant::now());
    }
    let mut reconciler = Reconciler {
        checks_secrets,
        context: &context,
        app: &app,
        applied: &mut state.applied,
        requeue_after: job.decision.requeue_after.map(SignedDuration::unsigned_abs),
    };
    let result = reconciler.run(job).await.map(|()| reconciler.requeue_after);
    Reconciled { app, state, result }
}

/// Publishes a Warning Event. A failure to publish is logged and does not fail the reconciliation.
async fn publish(context: &Context, notice: &Notice) {
    let Notice { reason, note, .. } = notice;
    context
        .events
        .warn(&notice.regarding, "Bind", reason, note)
        .await;
}

// === impl Reconciler ===

impl Reconciler<'_> {
    async fn run(&mut self, mut job: ReconcileJob) -> Result<(), ReconcileError> {
        let mut result = Ok(());
        for action in std::mem::take(&mut job.decision.actions) {
            let done = match action {
                Action::Create(instance) => self.create(&instance).await,
                Action::SetStrategy { name, strategy } => self.set_strategy(&name, strategy).await,
                Action::Apply(plan) => self.apply(&plan, &job).await,
                Action::HandOver(patches) => self.hand_over(&patches).await,
                Action::UpdateStatus { name, status } => self.update_status(&name, &status).await,
                Action::Issue(plan) => self.issue(&plan).await,
                Action::RemoveReports { name, pods } => self.remove_reports(&name, pods).await,
                Action::Stop { workload, uid } => self.delete_object(&workload, &uid).await,
                Action::Delete { name, uid, version } => self.delete(&name, uid, version).await,
            };
            result = result.and(done);
        }
        result
    }

    /// Schedules the next reconciliation of the app to run within `after`.
    pub(crate) fn requeue(&mut self, after: Duration) {
        self.requeue_after = Some(
            self.requeue_after
                .map_or(after, |current| current.min(after)),
        );
    }

    /// Creates a `SharedInstance` with a create request. Server-side apply is not used, because it
    /// could overwrite a `SharedInstance` that a user has just created.
    async fn create(&self, instance: &SharedInstance) -> Result<(), ReconcileError> {
        let params = PostParams {
            field_manager: Some(FIELD_MANAGER.to_owned()),
            ..PostParams::default()
        };
        let object: DynamicObject = serde_json::from_value(with_type_meta(&json!(instance)))?;
        match self.instances().create(&params, &object).await {
            Ok(_) => {
                tracing::info!(app = %self.app, "created a SharedInstance");
            }
            Err(error) if is_conflict(&error) => {}
            Err(source) => return Err(failed("create a SharedInstance", source)),
        }
        Ok(())
    }

    /// Sets `spec.strategy` unless another field manager owns that field. The patch includes the
    /// resource version, to avoid overwriting a concurrent change.
    async fn set_strategy(&self, name: &str, strategy: Strategy) -> Result<(), ReconcileError> {
        let operation = "update the strategy of a SharedInstance";
        let api = self.instances();
        let existing = api
            .get_opt(name)
            .await
            .map_err(|error| failed(operation, error))?;
        let Some(existing) = existing else {
            return Ok(());
        };
        let entries = existing.metadata.managed_fields.unwrap_or_default();
        if !may_set_strategy(&entries) {
            return Ok(());
        }
        let version = existing.metadata.resource_version;
        let patch = json!({
            "metadata": {"resourceVersion": version}, "spec": {"strategy": strategy},
        });
        let params = PatchParams {
            field_manager: Some(FIELD_MANAGER.to_owned()),
            ..PatchParams::default()
        };
        let patched = api.patch(name, &params, &Patch::Merge(patch)).await;
        patched.map(drop).map_err(|error| failed(operation, error))
    }

    /// Patches Services so that they route to the app's sidecars. A Service that was deleted or
    /// replaced is skipped, because it no longer routes to the shared instance.
    async fn hand_over(&self, patches: &[ServicePatch]) -> Result<(), ReconcileError> {
        let params = PatchParams {
            field_manager: Some(FIELD_MANAGER.to_owned()),
            ..PatchParams::default()
        };
        let api: Api<Service> = Api::namespaced(self.context.client.clone(), &self.app.namespace);
        for ServicePatch { name, patch } in patches {
            let done = api
                .patch_metadata(name, &params, &Patch::Merge(patch))
                .await;
            if let Err(error) = done
                && !is_missing(&error)
                && !is_conflict(&error)
            {
                return Err(failed(format!("hand over Service {name}"), error));
            }
        }
        Ok(())
    }

    pub(crate) async fn update_status(
        &self,
        name: &str,
        status: &SharedInstanceStatus,
    ) -> Result<(), ReconcileError> {
        let object = with_type_meta(&json!({
            "metadata": {"name": name, "namespace": self.app.namespace}, "status": status,
        }));
        let params = PatchParams::apply(FIELD_MANAGER).force();
        let written = self
            .instances()
            .patch_status(name, &params, &Patch::Apply(object))
            .await;
        match written {
            Err(error) if is_missing(&error) => Ok(()),
            written => written
                .map(drop)
                .map_err(|error| failed("update the status of a SharedInstance", error)),
        }
    }

    async fn delete(
        &self,
        name: &str,
        uid: String,
        version: Option<String>,
    ) -> Result<(), ReconcileError> {
        let params = DeleteParams {
            preconditions: Some(Preconditions {
                uid: Some(uid),
                resource_version: version,
            }),
            ..DeleteParams::default()
        };
        match self.instances().delete(name, &params).await {
            Ok(_) => tracing::info!(app = %self.app, "deleted an idle SharedInstance"),
            Err(error) if is_missing(&error) || is_conflict(&error) => {}
            Err(source) => return Err(failed("delete a SharedInstance", source)),
        }
        Ok(())
    }

    fn instances(&self) -> Api<DynamicObject> {
        let resource = ApiResource::erase::<SharedInstance>(&());
        Api::namespaced_with(self.context.client.clone(), &self.app.namespace, &resource)
    }

    pub(crate) fn objects(&self, key: &ObjectKey) -> Api<DynamicObject> {
        let resource = key.kind.resource_type().into();
        Api::namespaced_with(self.context.client.clone(), &self.app.namespace, &resource)
    }
}

/// Returns a copy of `object` with the `apiVersion` and `kind` of a `SharedInstance`.
fn with_type_meta(object: &Value) -> Value {
    let resource = ApiResource::erase::<SharedInstance>(&());
    let mut typed = object.clone();
    typed["apiVersion"] = resource.api_version.into();
    typed["kind"] = resource.kind.into();
    typed
}

pub(crate) fn failed(operation: impl Into<String>, source: kube::Error) -> ReconcileError {
    ReconcileError::Api {
        operation: operation.into(),
        source,
    }
}

#[cfg(test)]
mod tests;
