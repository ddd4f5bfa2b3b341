//! Writes status conditions and Events to the API server.

use std::collections::BTreeMap;
use std::error::Error;
use std::time::Duration;

use kube::Client;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};
use tokio::time::Instant;
use trilby_k8s::Events;
use trilby_model::Kind;
use trilby_operator_core::{
    resource::Resource,
    service::FIELD_MANAGER,
    status::{Assessment, StatusPlan},
};
use trilby_runtime::chain;

use crate::object::api;

/// Minimum interval between log messages about failures for the same resource kind.
const LOG_INTERVAL: Duration = Duration::from_mins(5);

/// Writes status conditions and Events to the API server.
pub(super) struct StatusWriter {
    client: Client,
    events: Events,
    /// When a failure was last logged, by resource kind.
    logged: BTreeMap<Kind, Instant>,
}

// === impl StatusWriter ===

impl StatusWriter {
    pub(super) fn new(client: Client) -> Self {
        Self {
            events: Events::new(client.clone(), "dapr-operator"),
            client,
            logged: BTreeMap::new(),
        }
    }

    /// Writes the conditions, then publishes an Event for each condition that got worse. Writing
    /// the conditions first prevents duplicate Events on a retry.
    pub(super) async fn write(
        &self,
        resource: &Resource,
        plan: &StatusPlan,
    ) -> Result<(), kube::Error> {
        let resource_type = resource.kind().resource_type();
        let namespace = Some(resource.namespace());
        let api = api::<Value>(self.client.clone(), resource_type, namespace);
        let status = json!({
            "observedGeneration": plan.observed_generation,
            "conditions": plan.conditions,
        });
        let patch = Patch::Merge(json!({"status": status}));
        let params = PatchParams::apply(FIELD_MANAGER);
        api.patch_status(resource.name(), &params, &patch).await?;
        for Assessment { condition, reason } in &plan.worsened {
            let note = &condition.message;
            let regarding = resource.object_ref();
            self.events
                .publish(&regarding, "Check", *reason, note)
                .await;
        }
        Ok(())
    }

    /// Logs a failure to check or write a status, at most once per `LOG_INTERVAL` for each kind.
    pub(super) fn log_failure(
        &mut self,
        kind: Kind,
        error: &(dyn Error + 'static),
        wait: Duration,
    ) {
        let last = self.logged.get(&kind);
        if last.is_some_and(|last| last.elapsed() < LOG_INTERVAL) {
            tracing::debug!(error, "failed to update status; retrying in {wait:?}");
            return;
        }
        self.logged.insert(kind, Instant::now());
        tracing::warn!(
            error = chain(error),
            "failed to update status; retrying in {wait:?}; further failures for this kind are \
             logged at a limited rate"
        );
    }
}
