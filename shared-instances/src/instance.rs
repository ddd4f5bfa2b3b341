//! Creates, updates and deletes `SharedInstance`s, and hands their Services over to sidecars.

use k8s_openapi::api::core::v1::{ObjectReference, Service};
use kube::Api;
use kube::api::{
    ApiResource, DeleteParams, DynamicObject, Patch, PatchParams, PostParams, Preconditions,
};
use serde_json::{Value, json};
use trilby_crds::shared_instance::{SharedInstance, SharedInstanceStatus, Strategy};
use trilby_diagnostics::Reason;
use trilby_k8s::{is_conflict, is_missing};
use trilby_runtime::chain;
use trilby_shared_instances_core::{FIELD_MANAGER, ServicePatch, strategy_patch};

use crate::error::{ReconcileError, failed, ignore_if_gone};
use crate::reconciler::{Reconciler, log_conditions, merge_params};

// === impl Reconciler ===

impl Reconciler<'_> {
    /// Creates a `SharedInstance` with a create request. Server-side apply is not used, because it
    /// could overwrite a `SharedInstance` that a user has just created. If the request is
    /// refused, for example by a quota, the `requesters` get an Event.
    pub(crate) async fn create(
        &self,
        instance: &SharedInstance,
        requesters: &[ObjectReference],
    ) -> Result<(), ReconcileError> {
        let params = PostParams {
            field_manager: Some(FIELD_MANAGER.to_owned()),
            ..PostParams::default()
        };
        let object: DynamicObject = serde_json::from_value(with_type_meta(&json!(instance)))?;
        match self.instances().create(&params, &object).await {
            Ok(_) => tracing::info!("created a SharedInstance"),
            Err(error) if is_conflict(&error) => {
                tracing::debug!("the SharedInstance already exists");
            }
            Err(source) => {
                let error = failed("create a SharedInstance", source);
                if error.is_forbidden() && !self.may_be_transient(&error) {
                    let note = chain(&error);
                    let events = &self.context.events;
                    for requester in requesters {
                        events
                            .warn_once(requester, "Bind", Reason::ObjectRejected, &note)
                            .await;
                    }
                }
                return Err(error);
            }
        }
        Ok(())
    }

    /// Sets `spec.strategy` unless a user has set that field.
    pub(crate) async fn set_strategy(
        &self,
        name: &str,
        strategy: Strategy,
    ) -> Result<(), ReconcileError> {
        let operation = "update the strategy of a SharedInstance";
        let api = self.instances();
        let existing = api
            .get_opt(name)
            .await
            .map_err(|error| failed(operation, error))?;
        let patch = existing.and_then(|existing| strategy_patch(&existing.metadata, strategy));
        let Some(patch) = patch else {
            tracing::debug!(
                name,
                "kept the strategy, because a user has set it or the SharedInstance is gone"
            );
            return Ok(());
        };
        let params = merge_params();
        let patched = api.patch(name, &params, &Patch::Merge(patch)).await;
        patched.map_err(|error| failed(operation, error))?;
        tracing::debug!(name, ?strategy, "changed the strategy of a SharedInstance");
        Ok(())
    }

    /// Patches `spec.replicas`. A concurrent change causes another reconciliation anyway.
    pub(crate) async fn scale(&self, name: &str, patch: &Value) -> Result<(), ReconcileError> {
        let replicas = patch["spec"]["replicas"].as_i64();
        let params = merge_params();
        match self
            .instances()
            .patch(name, &params, &Patch::Merge(patch))
            .await
        {
            Ok(_) => tracing::info!(replicas, "scaled a SharedInstance"),
            Err(error) if is_conflict(&error) || is_missing(&error) => {}
            Err(error) => return Err(failed("scale a SharedInstance", error)),
        }
        Ok(())
    }

    /// Patches the annotations of a `SharedInstance`, unless it was deleted or replaced.
    pub(crate) async fn annotate(&self, name: &str, patch: &Value) -> Result<(), ReconcileError> {
        let params = merge_params();
        let patch = Patch::Merge(patch);
        let patched = self.instances().patch(name, &params, &patch).await;
        ignore_if_gone(patched).map_err(|error| failed("annotate a SharedInstance", error))
    }

    /// Patches the Service of an app that moves to sidecars. A Service that was deleted or replaced
    /// is skipped, because it no longer routes to the shared instance.
    pub(crate) async fn hand_over(&self, service: &ServicePatch) -> Result<(), ReconcileError> {
        let ServicePatch { name, patch } = service;
        let params = merge_params();
        let api: Api<Service> = Api::namespaced(self.context.client.clone(), &self.app.namespace);
        let patch = Patch::Merge(patch);
        let patched = api.patch_metadata(name, &params, &patch).await;
        ignore_if_gone(patched).map_err(|error| failed(format!("hand over Service {name}"), error))
    }

    pub(crate) async fn update_status(
        &self,
        name: &str,
        status: &SharedInstanceStatus,
    ) -> Result<(), ReconcileError> {
        log_conditions(
            "SharedInstance",
            name,
            status.conditions.as_deref().unwrap_or_default(),
        );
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

    pub(crate) async fn delete(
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
        let deleted = self.instances().delete(name, &params).await;
        let deleted = deleted.inspect(|_| tracing::info!("deleted an idle SharedInstance"));
        ignore_if_gone(deleted).map_err(|error| failed("delete a SharedInstance", error))
    }

    fn instances(&self) -> Api<DynamicObject> {
        let resource = ApiResource::erase::<SharedInstance>(&());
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
