//! Computes the status of a `SharedInstance`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use k8s_openapi::jiff::Timestamp;
use trilby_crds::shared_instance::{SharedInstance, SharedInstanceStatus, Urls};
use trilby_sidecar::shared::App;

use super::decision::Action;
use super::plan::Plan;
use super::status_inputs::Conflict;

/// Maximum number of workloads listed in `status.boundWorkloads`.
const MAX_WORKLOADS: usize = 100;
/// Maximum size of a condition's message, in bytes (Kubernetes: `apimachinery/pkg/apis/meta/v1`).
const MAX_MESSAGE_BYTES: usize = 32_768;

/// The result of a reconciliation.
#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// Objects that could not be applied because their names are already taken. The instance does
    /// not own the existing objects with these names. Each entry has the form `Kind name`.
    pub blocked: Vec<String>,
    /// The error that prevented the objects from being built or applied, if any.
    pub error: Option<String>,
    /// Warnings about settings that could not be used.
    pub warnings: Vec<String>,
    /// The cluster's DNS domain, such as `cluster.local`.
    pub domain: String,
    /// True if apps connect to the shared instance over TLS.
    pub tls: bool,
}

/// A status condition without its transition time and observed generation.
struct ConditionValue {
    type_: &'static str,
    status: &'static str,
    reason: &'static str,
    message: String,
}

// === impl Conflict ===

impl Conflict {
    /// Returns the status update that marks a `SharedInstance` as rejected because of this
    /// conflict. Returns `None` if the status is already up to date.
    pub(super) fn rejection_status(
        &self,
        instance: &SharedInstance,
        now: Timestamp,
    ) -> Option<Action> {
        let previous = instance.status.clone().unwrap_or_default();
        let values = vec![
            ConditionValue::new("Ready", "False", self.reason, self.message.clone()),
            ConditionValue::new("Conflict", "True", self.reason, self.message.clone()),
        ];
        let generation = instance.metadata.generation;
        let status = SharedInstanceStatus {
            observed_generation: generation,
            conditions: Some(conditions(values, &previous, generation, now)),
            ..SharedInstanceStatus::default()
        };
        (status != previous).then(|| Action::UpdateStatus {
            name: instance.metadata.name.clone().unwrap_or_default(),
            status: Box::new(status),
        })
    }
}

// === impl Plan ===

impl Plan {
    /// Returns the action that updates only the instance's status. This is used when the instance's
    /// objects are not applied. Returns `None` if the status is already up to date.
    pub(super) fn status_update(&self, now: Timestamp) -> Option<Action> {
        let status = self.status(&Outcome::default(), now);
        self.changes_status(&status).then(|| Action::UpdateStatus {
            name: self.name.clone(),
            status: Box::new(status),
        })
    }

    /// Returns true if `status` differs from the current status of the `SharedInstance`.
    pub fn changes_status(&self, status: &SharedInstanceStatus) -> bool {
        self.inputs.previous != *status
    }

    /// Computes the status of the `SharedInstance` from the outcome of a reconciliation.
    pub fn status(&self, outcome: &Outcome, now: Timestamp) -> SharedInstanceStatus {
        let inputs = &self.inputs;
        let counts = inputs.counts.unwrap_or_default();
        let values = vec![
            self.ready(outcome),
            self.app_ready(),
            self.conflict(outcome),
        ];
        let count = |number: usize| Some(i32::try_from(number).unwrap_or(i32::MAX));
        SharedInstanceStatus {
            observed_generation: self.generation,
            conditions: Some(conditions(values, &inputs.previous, self.generation, now)),
            bound_workloads: Some(
                inputs
                    .workloads
                    .iter()
                    .take(MAX_WORKLOADS)
                    .cloned()
                    .collect(),
            ),
            bound_pods: count(inputs.pods),
            ready_instances: Some(counts.ready),
            desired_instances: Some(counts.desired),
            urls: self.urls(outcome),
            idle_since: inputs.idle_since.map(Time),
        }
    }

    fn ready(&self, outcome: &Outcome) -> ConditionValue {
        let condition =
            |status, reason, message: String| ConditionValue::new("Ready", status, reason, message);
        let notes = outcome.warnings.join("\n");
        match (&outcome.error, self.inputs.counts) {
            (Some(error), _) => condition("False", "InvalidSpec", error.clone()),
            (None, None) if !outcome.blocked.is_empty() => {
                let message = "no objects are created while their names are taken; see the Conflict \
                     condition";
                condition("False", "NameTaken", message.to_owned())
            }
            (None, None) => condition(
                "False",
                "Starting",
                "the pods of the shared instance are being created".to_owned(),
            ),
            (None, Some(counts)) if counts.ready > 0 => condition("True", "InstancesReady", notes),
            (None, Some(counts)) if counts.desired == 0 => {
                let remedy = "the desired number of pods is 0; set replicas to 1 or more, or select nodes \
                     that exist";
                condition("False", "NoInstances", remedy.to_owned())
            }
            (None, Some(_)) => {
                let remedy = format!(
                    "no pod of the shared instance is ready yet; run `kubectl get pods -l {}={}` \
                     to check their status",
                    trilby_model::shared::INSTANCE,
                    self.names.app_id(),
                );
                let all = outcome.warnings.iter().cloned().chain([remedy]);
                condition(
                    "False",
                    "InstancesNotReady",
                    all.collect::<Vec<_>>().join("\n"),
                )
            }
        }
    }

    fn app_ready(&self) -> ConditionValue {
        let condition = |status, reason, message: String| {
            ConditionValue::new("AppReady", status, reason, message)
        };
        match (self.app(), self.app_port(), self.inputs.endpoints) {
            (App::Address { host, port }, ..) => {
                let message = format!(
                    "the app is at the external address {host}:{port}, so its readiness is not \
                     monitored"
                );
                condition("Unknown", "ExternalApp", message)
            }
            (App::Knative(name), ..) => {
                let message = format!(
                    "Knative starts the app on demand; run `kubectl get ksvc {name}` to check its \
                     readiness"
                );
                condition("Unknown", "KnativeService", message)
            }
            (_, None, _) => {
                let remedy = "daprd has no app to call; if it should have one, set dapr.io/app-port on the \
                     workload or app.port on this SharedInstance";
                condition("False", "NoApp", remedy.to_owned())
            }
            (_, Some(port), 0) => {
                let message = format!(
                    "none of the app's pods is ready, so requests to the app wait for a limited \
                     time and then fail; start the app, or check that it listens on port {port} \
                     and is ready"
                );
                condition("False", "NoReadyPod", message)
            }
            (_, Some(_), ready) => {
                condition("True", "PodsReady", format!("{ready} pods are ready"))
            }
        }
    }

    fn conflict(&self, outcome: &Outcome) -> ConditionValue {
        let condition =
            |status, reason, message| ConditionValue::new("Conflict", status, reason, message);
        match (&self.inputs.conflict, outcome.blocked.as_slice()) {
            (Some(conflict), _) => condition("True", conflict.reason, conflict.message.clone()),
            (None, []) => condition("False", "NoConflict", String::new()),
            (None, blocked) => {
                let message = format!(
                    "the shared instance is not updated because objects that it does not own use \
                     the same names: {}; delete or rename them, or choose another app ID",
                    blocked.join(", "),
                );
                condition("True", "NameTaken", message)
            }
        }
    }

    fn urls(&self, outcome: &Outcome) -> Option<Urls> {
        if outcome.domain.is_empty() {
            return self.inputs.previous.urls.clone();
        }
        let (namespace, domain) = (&self.namespace, &outcome.domain);
        let [http, grpc] = self.names.endpoints(namespace, domain, outcome.tls);
        Some(Urls {
            http: Some(http),
            grpc: Some(grpc),
        })
    }
}

// === impl ConditionValue ===

impl ConditionValue {
    fn new(
        type_: &'static str,
        status: &'static str,
        reason: &'static str,
        mut message: String,
    ) -> Self {
        message.truncate(message.floor_char_boundary(MAX_MESSAGE_BYTES));
        Self {
            type_,
            status,
            reason,
            message,
        }
    }
}

/// Builds the status conditions. A condition whose status has not changed keeps its last transition
/// time.
fn conditions(
    values: Vec<ConditionValue>,
    previous: &SharedInstanceStatus,
    generation: Option<i64>,
    now: Timestamp,
) -> Vec<Condition> {
    let before = previous.conditions.as_deref().unwrap_or_default();
    let condition = |value: ConditionValue| {
        let same = |existing: &&Condition| {
            existing.type_ == value.type_ && existing.status == value.status
        };
        let since = before
            .iter()
            .find(same)
            .map(|existing| existing.last_transition_time.clone());
        Condition {
            type_: value.type_.to_owned(),
            status: value.status.to_owned(),
            reason: value.reason.to_owned(),
            message: value.message,
            last_transition_time: since.unwrap_or(Time(now)),
            observed_generation: generation,
        }
    };
    values.into_iter().map(condition).collect()
}

#[cfg(test)]
mod tests;
