//! Writes the Secrets and the status of API keys.

use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::api::{Patch, PatchParams, PostParams};
use kube::{Api, Resource, ResourceExt};
use serde_json::{Map, Value, json};
use trilby_crds::api_key::ApiKey;
use trilby_k8s::is_missing;
use trilby_model::shared::key::TokenDigest;
use trilby_runtime::chain;
use trilby_shared_instances_core::{FIELD_MANAGER, KeyPlan, SecretState, SecretStep};

use crate::error::{ReconcileError, failed, ignore_if_gone};
use crate::reconciler::{
    BLOCKED_RETRY_INTERVAL, Reconciler, entropy, log_conditions, merge_params,
};

impl Reconciler<'_> {
    /// Writes the key's Secret if the key needs one, and then the key's status.
    pub(crate) async fn issue(&mut self, plan: &KeyPlan) -> Result<(), ReconcileError> {
        if !plan.has_secret() || (plan.is_issued() && !self.checks_secrets) {
            return self.write_status(plan, SecretState::NotRead).await;
        }
        let secret = match self.write_secret(plan).await {
            Err(error)
                if error.is_forbidden() && !(plan.is_issued() && self.may_be_transient(&error)) =>
            {
                SecretState::Rejected(chain(&error))
            }
            result => result?,
        };
        match secret {
            SecretState::Holds(digest) => self.record(plan, digest).await?,
            _ => self.requeue(BLOCKED_RETRY_INTERVAL),
        }
        self.write_status(plan, secret).await
    }

    /// Records the key's token in the key's annotations.
    async fn record(&self, plan: &KeyPlan, digest: TokenDigest) -> Result<(), ReconcileError> {
        let Some(patch) = plan.record(digest) else {
            return Ok(());
        };
        let name = plan.key.name_any();
        let params = merge_params();
        let patch = Patch::Merge(patch);
        let patched = self.keys().patch(&name, &params, &patch).await;
        ignore_if_gone(patched).map_err(|error| failed(format!("annotate ApiKey {name}"), error))
    }

    async fn write_status(
        &self,
        plan: &KeyPlan,
        secret: SecretState,
    ) -> Result<(), ReconcileError> {
        let Some(status) = plan.status(secret, trilby_runtime::now()) else {
            return Ok(());
        };
        // With the UID, the write fails for a newer key of the same name. That key would otherwise
        // accept the token of the deleted key.
        let name = plan.key.name_any();
        log_conditions("ApiKey", &name, &status.conditions);
        let uid = plan.key.uid();
        let object = json!({
            "apiVersion": ApiKey::api_version(&()), "kind": ApiKey::kind(&()),
            "metadata": {"name": name, "uid": uid}, "status": status,
        });
        let params = PatchParams::apply(FIELD_MANAGER).force();
        let patch = Patch::Apply(object);
        let patched = self.keys().patch_status(&name, &params, &patch).await;
        ignore_if_gone(patched)
            .map_err(|error| failed(format!("update the status of ApiKey {name}"), error))
    }

    async fn write_secret(&self, plan: &KeyPlan) -> Result<SecretState, ReconcileError> {
        let name = plan.key.name_any();
        let api: Api<Secret> = Api::namespaced(self.context.client.clone(), &self.app.namespace);
        let existing = api.get_opt(&name).await;
        let existing = existing.map_err(|error| failed(format!("read Secret {name}"), error))?;
        let [random] = entropy()?;
        let (step, state) = plan.secret(existing.as_ref(), &random);
        let written = match step {
            SecretStep::Keep => return Ok(state),
            SecretStep::Create(secret) => api.create(&PostParams::default(), &secret).await,
            SecretStep::Apply(secret) => {
                let params = PatchParams::apply(FIELD_MANAGER).force();
                api.patch(&name, &params, &Patch::Apply(secret)).await
            }
        };
        written.map_err(|error| failed(format!("write Secret {name}"), error))?;
        tracing::info!(key = name, "wrote the Secret of an API key");
        if let SecretState::Holds(digest) = state
            && let Some((reason, note)) = plan.restore_event(existing.as_ref(), digest)
        {
            let key = plan.key.object_ref(&());
            self.context
                .events
                .publish(&key, "Issue", reason, note)
                .await;
        }
        Ok(state)
    }

    fn keys(&self) -> Api<ApiKey> {
        Api::namespaced(self.context.client.clone(), &self.app.namespace)
    }

    /// Removes the reports of `pods` from the usage `ConfigMap` `name`.
    pub(crate) async fn remove_reports(
        &self,
        name: &str,
        pods: Vec<String>,
    ) -> Result<(), ReconcileError> {
        let data: Map<_, _> = pods.into_iter().map(|pod| (pod, Value::Null)).collect();
        let api: Api<ConfigMap> = Api::namespaced(self.context.client.clone(), &self.app.namespace);
        let patch = Patch::Merge(json!({"data": data}));
        match api
            .patch_metadata(name, &PatchParams::default(), &patch)
            .await
        {
            Err(error) if !is_missing(&error) => {
                Err(failed(format!("update ConfigMap {name}"), error))
            }
            _ => Ok(()),
        }
    }
}
