//! The status of an instance.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use k8s_openapi::jiff::Timestamp;
use trilby_crds::shared_instance::{SharedInstance, SharedInstanceStatus, Urls};
use trilby_sidecar::shared::App;

use super::decision::Action;
use super::plan::Plan;
use super::status_inputs::Conflict;

/// Workloads that are listed in the status.
const MAX_WORKLOADS: usize = 100;
/// The size limit of a condition's message in bytes (Kubernetes: `apimachinery/pkg/apis/meta/v1`).
const MAX_MESSAGE_BYTES: usize = 32_768;

/// The result of a reconciliation.
#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// Objects with these names and kinds that have another owner.
    pub blocked: Vec<String>,
    /// Why the objects can't be as they should.
    pub refused: Option<String>,
    /// Settings that could not be used.
    pub warnings: Vec<String>,
    /// Where the cluster's names end, such as `cluster.local`.
    pub domain: String,
    /// Whether apps reach the instances by TLS.
    pub tls: bool,
}

/// A condition without its times.
struct ConditionValue {
    type_: &'static str,
    status: &'static str,
    reason: &'static str,
    message: String,
}

// === impl Conflict ===

impl Conflict {
    /// The status of an instance that is not used for its app ID.
    pub(super) fn refusal(&self, instance: &SharedInstance, now: Timestamp) -> Option<Action> {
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
    /// The status of an instance whose objects are left as they are.
    pub(super) fn status_update(&self, now: Timestamp) -> Option<Action> {
        let status = self.status(&Outcome::default(), now);
        self.changes_status(&status).then(|| Action::UpdateStatus {
            name: self.name.clone(),
            status: Box::new(status),
        })
    }

    /// Whether this status differs from the current one.
    pub fn changes_status(&self, status: &SharedInstanceStatus) -> bool {
        self.inputs.previous != *status
    }

    /// The status of the instance.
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
        let say =
            |status, reason, message: String| ConditionValue::new("Ready", status, reason, message);
        let notes = outcome.warnings.join("\n");
        match (&outcome.refused, self.inputs.counts) {
            (Some(error), _) => say("False", "InvalidSpec", error.clone()),
            (None, None) if !outcome.blocked.is_empty() => {
                let message = "nothing is created while names conflict: see Conflict";
                say("False", "NameTaken", message.to_owned())
            }
            (None, None) => say(
                "False",
                "Starting",
                "the instances are being made".to_owned(),
            ),
            (None, Some(counts)) if counts.ready > 0 => say("True", "InstancesReady", notes),
            (None, Some(counts)) if counts.desired == 0 => {
                let remedy = "no instance is wanted: set replicas to 1 or more, or let nodes be \
                              chosen that exist";
                say("False", "NoInstances", remedy.to_owned())
            }
            (None, Some(_)) => {
                let remedy = format!(
                    "no instance is ready yet: `kubectl get pods -l {}={}` shows how far they are",
                    trilby_model::shared::INSTANCE,
                    self.names.app_id(),
                );
                let all = outcome.warnings.iter().cloned().chain([remedy]);
                say(
                    "False",
                    "InstancesNotReady",
                    all.collect::<Vec<_>>().join("\n"),
                )
            }
        }
    }

    fn app_ready(&self) -> ConditionValue {
        let say = |status, reason, message: String| {
            ConditionValue::new("AppReady", status, reason, message)
        };
        match (self.app(), self.app_port(), self.inputs.endpoints) {
            (App::Address { host, port }, ..) => {
                let message = format!("the app is at {host}:{port}, which is not watched");
                say("Unknown", "ExternalApp", message)
            }
            (_, None, _) => {
                let remedy = "daprd has no app to call: set dapr.io/app-port on the workload or \
                              app.port here, if it should have one";
                say("False", "NoApp", remedy.to_owned())
            }
            (_, Some(port), 0) => {
                let message = format!(
                    "none of the app's pods is ready, so calls are held for a while and then given \
                     back: start the app, or see that it listens on port {port} and is ready"
                );
                say("False", "NoReadyPod", message)
            }
            (_, Some(_), ready) => say("True", "PodsReady", format!("{ready} pods are ready")),
        }
    }

    fn conflict(&self, outcome: &Outcome) -> ConditionValue {
        let say =
            |status, reason, message| ConditionValue::new("Conflict", status, reason, message);
        match (&self.inputs.conflict, outcome.blocked.as_slice()) {
            (Some(conflict), _) => say("True", conflict.reason, conflict.message.clone()),
            (None, []) => say("False", "NoConflict", String::new()),
            (None, blocked) => {
                let message = format!(
                    "these names are taken by objects of others, so the instance is left as it is: \
                     {}; delete or rename them, or choose another app ID",
                    blocked.join(", "),
                );
                say("True", "NameTaken", message)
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

/// A condition keeps the time of its last change.
fn conditions(
    values: Vec<ConditionValue>,
    previous: &SharedInstanceStatus,
    generation: Option<i64>,
    now: Timestamp,
) -> Vec<Condition> {
    let before = previous.conditions.as_deref().unwrap_or_default();
    let condition = |value: ConditionValue| {
        let same = |one: &&Condition| one.type_ == value.type_ && one.status == value.status;
        let since = before
            .iter()
            .find(same)
            .map(|one| one.last_transition_time.clone());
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
