//! Applies the Kubernetes objects of a shared instance and reports the result in its status.

use k8s_openapi::api::core::v1::{Event, Secret};
use kube::Api;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, Preconditions};
use trilby_k8s::is_missing;
use trilby_model::shared::TOKEN;
use trilby_runtime::chain;
use trilby_shared_instances_core::{
    Certificate, DesiredObject, FIELD_MANAGER, LocalObjectKey, ObjectKind, ObservedObject, Outcome,
    Plan, RelayKeys, RotationInputs, Step, TemplateInputs, Tokens, objects, secret,
};
use trilby_sidecar::InjectionInputs;

use crate::error::{ReconcileError, failed};
use crate::reconciler::{BLOCKED_RETRY_INTERVAL, ReconcileJob, Reconciler, entropy};

// === impl Reconciler ===

impl Reconciler<'_> {
    /// Applies the plan and updates the status. If applying fails, the error is returned, so that
    /// the reconciliation is retried. It is also written to the status, unless it may be transient.
    pub(crate) async fn apply(
        &mut self,
        plan: &Plan,
        job: &ReconcileJob,
    ) -> Result<(), ReconcileError> {
        let mut outcome = Outcome {
            domain: self.context.environment.sidecars.domain.clone(),
            ..Outcome::default()
        };
        let applied = self.build(plan, job, &mut outcome).await;
        if let Err(error) = &applied {
            if self.may_be_transient(error) {
                return applied;
            }
            outcome.error = Some(chain(error));
            outcome.is_forbidden = error.is_forbidden();
        }
        let incomplete = plan.incomplete_daemon_set();
        if let Some(uid) = incomplete {
            outcome.rejected_pod = self.rejected_pod(uid).await;
        }
        for object in &outcome.blocked {
            tracing::debug!(
                name = object,
                "applied nothing, because an object belongs to another owner"
            );
        }
        if !outcome.blocked.is_empty() || incomplete.is_some() {
            self.requeue(BLOCKED_RETRY_INTERVAL);
        }
        let status = plan.status(&outcome, trilby_runtime::now());
        let written = if plan.changes_status(&status) {
            self.update_status(&plan.name, &status).await
        } else {
            Ok(())
        };
        applied.and(written)
    }

    /// Returns the message of the latest Event in which a DaemonSet reports a rejected pod.
    async fn rejected_pod(&self, uid: &str) -> Option<String> {
        let api: Api<Event> = Api::namespaced(self.context.client.clone(), &self.app.namespace);
        let fields = format!("involvedObject.uid={uid},reason=FailedCreate");
        let events = api.list(&ListParams::default().fields(&fields)).await;
        let events = events.inspect_err(|error| {
            tracing::warn!(
                error = chain(error),
                "failed to list the Events of a DaemonSet"
            );
        });
        let events = events.ok()?.into_iter();
        events
            .max_by_key(|event| event.last_timestamp.clone())?
            .message
    }

    async fn build(
        &mut self,
        plan: &Plan,
        job: &ReconcileJob,
        outcome: &mut Outcome,
    ) -> Result<(), ReconcileError> {
        let injection = self.injection_inputs(job)?;
        let Some(tokens) = self.rotate_tokens(plan).await? else {
            let name = plan.names.token_secret();
            outcome.blocked.push(format!("Secret {name}"));
            return Ok(());
        };
        let inputs = TemplateInputs {
            secret_verbs: self.context.secret_verbs(plan).await?,
            daprd_token: Some(tokens.daprd_digest()),
            ..job.decision.inputs.clone()
        };
        let Some(desired) = self.desired(plan, job, &injection, &inputs, outcome)? else {
            return Ok(());
        };
        let steps = self.applied.steps(plan.uid(), desired, &job.observed);
        self.find_blocked(plan, &steps, outcome).await?;
        // Apply nothing if any name is taken. Running pods with an unrelated service account or
        // without their NetworkPolicy is worse than running no pods.
        if outcome.blocked.is_empty() {
            for step in steps {
                self.step(step).await?;
            }
        }
        Ok(())
    }

    fn injection_inputs(&self, job: &ReconcileJob) -> Result<InjectionInputs, ReconcileError> {
        let anchors = self.context.anchors.current();
        Ok(InjectionInputs {
            trust_anchors: anchors.ok_or(ReconcileError::Anchors)?.pem().to_owned(),
            mtls: job.decision.inputs.mtls,
            identity_token: self.context.environment.identity_token,
        })
    }

    /// Builds the desired objects of the instance. Returns `None` and records the error in
    /// `outcome` if the pod template cannot be built.
    fn desired(
        &self,
        plan: &Plan,
        job: &ReconcileJob,
        injection: &InjectionInputs,
        inputs: &TemplateInputs,
        outcome: &mut Outcome,
    ) -> Result<Option<Vec<DesiredObject>>, ReconcileError> {
        let environment = &self.context.environment;
        let instance = plan.instance(&environment.sidecars.proxy_image);
        let images = self.context.rollout_images.as_ref();
        let config = environment
            .sidecars
            .with_rollout_images(images.and_then(|data| data.borrow().clone()));
        let template = match instance.template(&config, injection, &job.defaults) {
            Ok(template) => template,
            Err(error) => {
                outcome.error = Some(error.to_string());
                return Ok(None);
            }
        };
        outcome.tls = template.tls_secret.is_some();
        let warnings = template.warnings.iter().map(ToString::to_string);
        let warnings = warnings.chain(inputs.exclusive.warnings.iter().cloned());
        let warnings = warnings.chain(inputs.per_pod_warnings.iter().cloned());
        let configured = inputs.configuration.is_some();
        let accounts = plan.accounts().iter();
        outcome.warnings = warnings
            .chain(accounts.filter_map(|account| plan.account_warning(account)))
            .chain(plan.priority_warning())
            .chain(inputs.network.warnings.iter().cloned())
            .chain(plan.missing_configuration_warning(configured))
            .collect();
        outcome
            .network_restrictions
            .clone_from(&inputs.network.restrictions);
        let host = plan.names.host(&plan.namespace, &outcome.domain);
        let inputs = TemplateInputs {
            tls: template
                .tls_secret
                .map(|secret| Certificate { secret, host }),
            ..inputs.clone()
        };
        Ok(Some(objects(plan, template.template, &inputs)?))
    }

    async fn find_blocked(
        &self,
        plan: &Plan,
        steps: &[Step],
        outcome: &mut Outcome,
    ) -> Result<(), ReconcileError> {
        let owner = plan.owner();
        for step in steps {
            if let Step::Apply {
                desired,
                is_owned: false,
            } = step
                && !self.claim(&owner, &desired.key).await?
            {
                outcome.blocked.push(desired.key.to_string());
            }
        }
        Ok(())
    }

    async fn step(&mut self, step: Step) -> Result<(), ReconcileError> {
        match step {
            Step::Apply { desired, .. } => self.apply_object(desired).await,
            Step::Delete { key, uid } => self.delete_object(&key, &uid).await,
        }
    }

    async fn apply_object(&mut self, desired: DesiredObject) -> Result<(), ReconcileError> {
        // An earlier step may have created the service account.
        let desired = self.applied.with_account(desired);
        let params = PatchParams::apply(FIELD_MANAGER).force();
        let api = self.objects(&desired.key);
        let applied = api
            .patch(&desired.key.name, &params, &Patch::Apply(&desired.body))
            .await;
        let applied = applied.map_err(|error| failed(format!("apply {}", desired.key), error))?;
        tracing::debug!(name = %desired.key, "applied an object");
        if let Some(result) = ObservedObject::of(&applied.metadata) {
            self.applied.insert(desired, result);
        }
        Ok(())
    }

    pub(crate) async fn delete_object(
        &self,
        key: &LocalObjectKey,
        uid: &str,
    ) -> Result<(), ReconcileError> {
        let params = DeleteParams {
            preconditions: Some(Preconditions {
                uid: Some(uid.to_owned()),
                resource_version: None,
            }),
            ..DeleteParams::default()
        };
        match self.objects(key).delete(&key.name, &params).await {
            Ok(_) => tracing::debug!(name = %key, "deleted an object"),
            Err(error) if is_missing(&error) => {}
            Err(error) => return Err(failed(format!("delete {key}"), error)),
        }
        Ok(())
    }

    /// Creates or restores the token Secret, or advances its rotation. If the Secret exists but belongs to
    /// someone else, changes nothing and returns `None`.
    async fn rotate_tokens(&mut self, plan: &Plan) -> Result<Option<Tokens>, ReconcileError> {
        let name = plan.names.token_secret();
        let now = trilby_runtime::now();
        let api: Api<Secret> = Api::namespaced(self.context.client.clone(), &plan.namespace);
        let existing = api.get_opt(&name).await;
        let existing = existing.map_err(|error| failed(format!("read Secret {name}"), error))?;
        let key = LocalObjectKey::new(ObjectKind::Secret, &name);
        if let Some(secret) = &existing
            && !self
                .claim_existing(&plan.owner(), &key, &secret.metadata)
                .await?
        {
            return Ok(None);
        }
        let (before, keys_before) = match (&existing, self.credentials.clone()) {
            (Some(secret), _) => (Tokens::read(secret, now), RelayKeys::read(secret)),
            (None, Some((tokens, keys))) => {
                tracing::warn!(
                    name,
                    "restoring a deleted Secret, which running pods still use"
                );
                (Some(tokens), Some(keys))
            }
            (None, None) => (None, None),
        };
        let inputs = RotationInputs {
            now,
            rotate_after: plan.rotate_after(),
            oldest_pod: plan.oldest_pod(),
        };
        let tokens = match &before {
            Some(before) => before.clone().step(entropy()?, inputs),
            None => Tokens::new(entropy()?, now),
        };
        let keys = match keys_before.clone() {
            Some(keys) => keys.step(entropy::<1>()?[0], now, inputs.rotate_after),
            None => RelayKeys::new(entropy()?, now),
        };
        let data = existing.as_ref().and_then(|secret| secret.data.as_ref());
        let has_token = data.is_some_and(|data| data.contains_key(TOKEN));
        if !has_token || before.as_ref() != Some(&tokens) || keys_before.as_ref() != Some(&keys) {
            let params = PatchParams::apply(FIELD_MANAGER).force();
            let desired = secret(plan, &tokens, &keys)?;
            let applied = api
                .patch(&name, &params, &Patch::Apply(&desired.body))
                .await;
            applied.map_err(|error| failed(format!("apply Secret {name}"), error))?;
            tracing::info!("updated the tokens of a shared instance");
        }
        let due = tokens.due(inputs.rotate_after);
        let remaining = due.min(keys.due(inputs.rotate_after)).duration_since(now);
        self.requeue(remaining.try_into().unwrap_or_default());
        *self.credentials = Some((tokens.clone(), keys));
        Ok(Some(tokens))
    }
}

#[cfg(test)]
mod tests;
