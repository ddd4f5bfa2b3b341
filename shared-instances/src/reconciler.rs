//! The inputs and the state that all actions of one reconciliation share.

use std::collections::BTreeMap;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::Api;
use kube::api::{DynamicObject, PatchParams};
use trilby_model::NamespacedName;
use trilby_shared_instances_core::{
    AppliedObjects, Decision, ENTROPY_BYTES, FIELD_MANAGER, LocalObjectKey, Notice, ObservedObject,
    RelayKeys, Tokens,
};
use trilby_sidecar::Defaults;

use crate::context::Context;
use crate::error::ReconcileError;

/// Time to wait before checking again an obstacle that no watch reports, such as a taken name.
pub(crate) const BLOCKED_RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// The inputs of one reconciliation.
pub(crate) struct ReconcileJob {
    pub(crate) decision: Decision,
    /// Default daprd settings from the annotations of the app's namespace.
    pub(crate) defaults: Defaults,
    /// The observed objects of the shared instance.
    pub(crate) observed: BTreeMap<LocalObjectKey, ObservedObject>,
    /// Events that have not been published yet.
    pub(crate) new_notices: Vec<Notice>,
}

/// Reconciles the shared instance of one app.
pub(crate) struct Reconciler<'a> {
    pub(crate) context: &'a Context,
    pub(crate) app: &'a NamespacedName,
    pub(crate) applied: &'a mut AppliedObjects,
    /// The last content of the token Secret.
    pub(crate) credentials: &'a mut Option<(Tokens, RelayKeys)>,
    /// True if the Secrets of issued API keys are read again, and repaired if necessary.
    pub(crate) checks_secrets: bool,
    /// True if the previous reconciliation of the app failed.
    pub(crate) is_retry: bool,
    /// Time until the app must be reconciled again.
    pub(crate) requeue_after: Option<Duration>,
}

// === impl Reconciler ===

impl Reconciler<'_> {
    /// Schedules the next reconciliation of the app to run within `after`.
    pub(crate) fn requeue(&mut self, after: Duration) {
        self.requeue_after = Some(
            self.requeue_after
                .map_or(after, |current| current.min(after)),
        );
    }

    /// Returns true for the first failed request. A starting API server refuses requests for about
    /// a second, which must not change a status or cause an Event.
    pub(crate) fn may_be_transient(&self, error: &ReconcileError) -> bool {
        !self.is_retry && error.may_be_transient()
    }

    pub(crate) fn objects(&self, key: &LocalObjectKey) -> Api<DynamicObject> {
        let resource = key.kind.resource_type().into();
        Api::namespaced_with(self.context.client.clone(), &self.app.namespace, &resource)
    }
}

/// Returns the parameters of a merge patch in the name of the controller.
pub(crate) fn merge_params() -> PatchParams {
    PatchParams {
        field_manager: Some(FIELD_MANAGER.to_owned()),
        ..PatchParams::default()
    }
}

/// Logs the conditions of a status that is about to be written.
pub(crate) fn log_conditions(kind: &str, name: &str, conditions: &[Condition]) {
    for condition in conditions {
        tracing::debug!(
            kind,
            name,
            condition = condition.type_,
            status = condition.status,
            reason = condition.reason,
            "reporting a condition"
        );
    }
}

/// Returns the random bytes for `N` tokens.
pub(crate) fn entropy<const N: usize>() -> Result<[[u8; ENTROPY_BYTES]; N], ReconcileError> {
    let mut entropy = [[0; ENTROPY_BYTES]; N];
    for bytes in &mut entropy {
        aws_lc_rs::rand::fill(bytes).map_err(|_| ReconcileError::Random)?;
    }
    Ok(entropy)
}
