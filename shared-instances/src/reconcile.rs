//! Does what was decided about the instance of an app.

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
use trilby_crds::shared_instance::{SharedInstance, SharedInstanceStatus, Strategy};
use trilby_k8s::{is_conflict, is_missing};
use trilby_shared_instances_core::{
    Action, AppKey, AppliedObjects, Decision, FIELD_MANAGER, Notice, ObjectKey, ObservedObject,
    ServicePatch, strategy_is_ours,
};
use trilby_sidecar::Defaults;

use crate::context::Context;

/// The state of an app between reconciliations.
#[derive(Debug, Default)]
pub(crate) struct State {
    pub(crate) applied: AppliedObjects,
    /// The published Events.
    pub(crate) notices: Vec<Notice>,
}

/// What is to be done.
pub(crate) struct Job {
    pub(crate) decision: Decision,
    /// What the namespace says about daprd.
    pub(crate) defaults: Defaults,
    /// What is known of the objects.
    pub(crate) observed: BTreeMap<ObjectKey, ObservedObject>,
    /// What people were not told of yet.
    pub(crate) news: Vec<Notice>,
}

/// What came of it.
pub(crate) struct Reconciled {
    pub(crate) app: AppKey,
    pub(crate) state: State,
    /// How long until the app has to be reconciled again, if time alone decides that.
    pub(crate) result: Result<Option<Duration>, ReconcileError>,
}

/// Why it could not be done.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReconcileError {
    /// The API server refused, or could not be reached.
    #[error("could not {what}")]
    Api {
        what: String,
        #[source]
        source: kube::Error,
    },
    /// An object makes no JSON.
    #[error("could not write an object as JSON")]
    Json(#[from] serde_json::Error),
    /// There is no randomness.
    #[error("could not make a token")]
    Random,
    /// Too early.
    #[error("the trust anchors are not known yet")]
    Anchors,
}

/// One app that is being reconciled.
pub(crate) struct Reconciler<'a> {
    pub(crate) context: &'a Context,
    pub(crate) app: &'a AppKey,
    pub(crate) applied: &'a mut AppliedObjects,
    /// How long until it has to be reconciled again.
    pub(crate) again: Option<Duration>,
}

/// Does what was decided.
pub(crate) async fn reconcile(
    context: Arc<Context>,
    app: AppKey,
    job: Job,
    mut state: State,
) -> Reconciled {
    for notice in &job.news {
        publish(&context, notice).await;
    }
    let mut reconciler = Reconciler {
        context: &context,
        app: &app,
        applied: &mut state.applied,
        again: job.decision.again.map(SignedDuration::unsigned_abs),
    };
    let result = reconciler.run(job).await.map(|()| reconciler.again);
    Reconciled { app, state, result }
}

/// What cannot be written is in the log, and in the status.
async fn publish(context: &Context, notice: &Notice) {
    let Notice { reason, note, .. } = notice;
    context
        .events
        .warn(&notice.regarding, "Bind", reason, note)
        .await;
}

// === impl Reconciler ===

impl Reconciler<'_> {
    async fn run(&mut self, mut job: Job) -> Result<(), ReconcileError> {
        let mut result = Ok(());
        for action in std::mem::take(&mut job.decision.actions) {
            let done = match action {
                Action::Create(instance) => self.create(&instance).await,
                Action::SetStrategy { name, strategy } => self.set_strategy(&name, strategy).await,
                Action::Apply(plan) => self.apply(&plan, &job).await,
                Action::HandOver(patches) => self.hand_over(&patches).await,
                Action::UpdateStatus { name, status } => self.update_status(&name, &status).await,
                Action::Delete { name, uid, version } => self.delete(&name, uid, version).await,
            };
            result = result.and(done);
        }
        result
    }

    /// Reconciles the app after so long at the latest.
    pub(crate) fn requeue(&mut self, after: Duration) {
        self.again = Some(self.again.map_or(after, |again| again.min(after)));
    }

    /// One that a person made at the same moment stays theirs, so it is created and not applied.
    async fn create(&self, instance: &SharedInstance) -> Result<(), ReconcileError> {
        let params = PostParams {
            field_manager: Some(FIELD_MANAGER.to_owned()),
            ..PostParams::default()
        };
        let object: DynamicObject = serde_json::from_value(whole(&json!(instance)))?;
        match self.instances().create(&params, &object).await {
            Ok(_) => tracing::info!(app = %self.app, "made a SharedInstance for annotations"),
            Err(error) if is_conflict(&error) => {}
            Err(source) => return Err(failed("make a SharedInstance", source)),
        }
        Ok(())
    }

    /// The version makes sure that nobody sets the strategy in between.
    async fn set_strategy(&self, name: &str, strategy: Strategy) -> Result<(), ReconcileError> {
        let what = "change a SharedInstance";
        let api = self.instances();
        let existing = api
            .get_opt(name)
            .await
            .map_err(|error| failed(what, error))?;
        let Some(existing) = existing else {
            return Ok(());
        };
        let entries = existing.metadata.managed_fields.unwrap_or_default();
        if !strategy_is_ours(&entries) {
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
        patched.map(drop).map_err(|error| failed(what, error))
    }

    /// One that is gone, or another by now, leads nobody to the instance.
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
        let object = whole(&json!({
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
                .map_err(|error| failed("write a status", error)),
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
            Ok(_) => tracing::info!(app = %self.app, "deleted a SharedInstance that nothing uses"),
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

/// A `SharedInstance` with the kind that its type implies.
fn whole(object: &Value) -> Value {
    let resource = ApiResource::erase::<SharedInstance>(&());
    let mut whole = object.clone();
    whole["apiVersion"] = resource.api_version.into();
    whole["kind"] = resource.kind.into();
    whole
}

pub(crate) fn failed(what: impl Into<String>, source: kube::Error) -> ReconcileError {
    ReconcileError::Api {
        what: what.into(),
        source,
    }
}

#[cfg(test)]
mod tests;
