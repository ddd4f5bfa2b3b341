//! Computes the status of a `SharedInstance`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use k8s_openapi::jiff::Timestamp;
use trilby_crds::shared_instance::{SharedInstance, SharedInstanceStatus, Urls};
use trilby_diagnostics::Reason;
use trilby_model::shared::{INSTANCE, Problem};
use trilby_sidecar::shared::App;

use crate::condition::{ConditionValue, Conflict, conditions};
use crate::plan::Plan;
use crate::plan::exposure::Route;
use crate::registry::observed::{Counts, MissingPods};

/// Maximum number of workloads listed in `status.boundWorkloads`.
const MAX_WORKLOADS: usize = 100;

/// The result of a reconciliation.
#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// Objects that could not be applied because their names are already taken. The instance does
    /// not own the existing objects with these names. Each entry has the form `Kind name`.
    pub blocked: Vec<String>,
    /// The error that prevented the objects from being built or applied, if any.
    pub error: Option<String>,
    /// True if the error is a refusal by a quota, an admission policy or RBAC.
    pub is_forbidden: bool,
    /// The message of the latest Event that reports a rejected pod of the instance's DaemonSet.
    pub rejected_pod: Option<String>,
    /// Warnings about settings that could not be used.
    pub warnings: Vec<String>,
    /// The traffic that the instance's `NetworkPolicy` blocks, although a sidecar would receive it.
    pub network_restrictions: Vec<String>,
    /// The cluster's DNS domain, such as `cluster.local`.
    pub domain: String,
    /// True if apps connect to the shared instance over TLS.
    pub tls: bool,
}

// === impl Plan ===

impl Plan {
    /// Returns true if `status` differs from the current status of the `SharedInstance`.
    pub fn changes_status(&self, status: &SharedInstanceStatus) -> bool {
        self.inputs.previous != *status
    }

    /// Computes the status of the `SharedInstance` from the outcome of a reconciliation.
    pub fn status(&self, outcome: &Outcome, now: Timestamp) -> SharedInstanceStatus {
        let inputs = &self.inputs;
        let counts = inputs.counts.unwrap_or_default();
        let exposed = self
            .keys
            .exposure
            .as_ref()
            .map(|exposure| exposure.condition(outcome.tls));
        let values = [
            self.ready(outcome),
            self.app_ready(),
            self.conflict(outcome),
        ];
        let values = values
            .into_iter()
            .chain(exposed)
            .chain(self.isolated(outcome))
            .chain(self.limited());
        let count = |number: usize| Some(i32::try_from(number).unwrap_or(i32::MAX));
        SharedInstanceStatus {
            observed_generation: self.generation,
            conditions: Some(conditions(
                values,
                conditions_of(&inputs.previous),
                self.generation,
                now,
            )),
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
            selector: Some(self.selector()),
            urls: self.urls(outcome),
            key_urls: self.key_urls(outcome),
            workload_configuration: self.workload_configuration.clone(),
            clients: self.keys.clients.clone(),
            idle_since: inputs.idle_since.map(Time),
            surplus_since: self.scaling.surplus_since.map(Time),
        }
    }

    fn ready(&self, outcome: &Outcome) -> ConditionValue {
        let condition =
            |status, reason, message: String| ConditionValue::new("Ready", status, reason, message);
        match (&outcome.error, self.inputs.counts) {
            (Some(error), _) if outcome.is_forbidden => {
                condition("False", Reason::ObjectRejected, error.clone())
            }
            (Some(error), _) => condition("False", Reason::InvalidSpec, error.clone()),
            (None, None) if !outcome.blocked.is_empty() => {
                let message = "no objects are created while their names are taken; see the Conflict \
                     condition";
                condition("False", Reason::NameTaken, message.to_owned())
            }
            (None, None) if self.inputs.idle_since.is_some() && self.is_managed => {
                let message = "no workload or valid API key uses the instance, so it has no replicas; it \
                     keeps its settings for a later key until you delete it";
                condition("False", Reason::Idle, message.to_owned())
            }
            (None, None) => condition(
                "False",
                Reason::Starting,
                "the replicas of the shared instance are being created".to_owned(),
            ),
            (None, Some(counts)) => {
                let (reason, problem) = self.replicas_state(counts, outcome);
                let fails_calls = self.inputs.problems.iter().any(|one| one.fails_calls());
                let (status, reason) = match counts.ready {
                    1.. if fails_calls => ("False", Reason::CallsFailing),
                    1.. => ("True", reason),
                    _ => ("False", reason),
                };
                let warnings = outcome.warnings.iter().cloned();
                let reported = self.inputs.problems.iter().map(ToString::to_string);
                let lines: Vec<_> = warnings.chain(reported).chain(problem).collect();
                condition(status, reason, lines.join("\n"))
            }
        }
    }

    /// Returns the reason for the readiness of the replicas, and their problem if any.
    fn replicas_state(&self, counts: Counts, outcome: &Outcome) -> (Reason, Option<String>) {
        let rejection = match &self.inputs.missing_pods {
            Some(MissingPods::Rejected(message)) => Some(&**message),
            _ => outcome.rejected_pod.as_deref(),
        };
        let rejection = rejection
            .map(|cause| format!("failed to create a replica of the shared instance: {cause}"));
        match (counts.ready, rejection) {
            (1.., None) if counts.updated < counts.current => {
                let remedy = format!(
                    "old replicas serve until the new ones are ready; if that takes long, run `kubectl \
                     get pods -l {}`, and read the log of the newest pod's container daprd",
                    self.selector(),
                );
                let stalled = counts.is_stalled.then_some(Reason::UpdateStalled);
                (stalled.unwrap_or(Reason::Updating), Some(remedy))
            }
            (1.., None) => (Reason::InstancesReady, None),
            (1.., rejection) => (Reason::SomePodsRejected, rejection),
            _ if counts.desired == 0 => {
                let remedy = "the desired number of replicas is 0; set spec.replicas to 1 or more, or select \
                     nodes that exist";
                (Reason::NoInstances, Some(remedy.to_owned()))
            }
            (_, None) => {
                let remedy = format!(
                    "no replica of the shared instance is ready yet; run `kubectl get pods -l {}` to \
                     check their status, and read the log of the container daprd if it restarts",
                    self.selector(),
                );
                (Reason::InstancesNotReady, Some(remedy))
            }
            (_, rejection) => (Reason::PodsRejected, rejection),
        }
    }

    fn selector(&self) -> String {
        format!("{INSTANCE}={}", self.names.app_id())
    }

    fn app_ready(&self) -> ConditionValue {
        let condition = |status, reason, message: String| {
            ConditionValue::new("AppReady", status, reason, message)
        };
        let clients = self.keys.clients.iter().filter(|client| client.ready);
        let clients: Vec<&str> = clients.map(|client| client.name.as_str()).collect();
        match (self.app(), self.app_port(), self.inputs.endpoints) {
            (_, _, pods) if !clients.is_empty() => {
                let message = format!(
                    "{pods} pods are ready, and these clients are connected: {}",
                    clients.join(", ")
                );
                condition("True", Reason::ClientsConnected, message)
            }
            (App::Clients, ..) => {
                let message = "no client is connected, so requests to the app wait for a limited time and \
                     then fail; run `trilby connect` to receive them";
                condition("False", Reason::NoClient, message.to_owned())
            }
            (App::Address { host, port }, ..) => {
                let message = format!(
                    "the app is at the external address {host}:{port}, so its readiness is not \
                     monitored"
                );
                condition("Unknown", Reason::ExternalApp, message)
            }
            (App::Knative(name), ..) => {
                let message = format!(
                    "Knative starts the app on demand; run `kubectl get ksvc {name}` to check its \
                     readiness"
                );
                condition("Unknown", Reason::KnativeService, message)
            }
            (_, None, _) => {
                let remedy = "daprd has no app to call; if it should have one, set dapr.io/app-port on the \
                     workload or app.port on this SharedInstance";
                condition("False", Reason::NoApp, remedy.to_owned())
            }
            (_, Some(port), 0) => {
                let message = format!(
                    "none of the app's pods is ready, so requests to the app wait for a limited \
                     time and then fail; start the app, or check that it listens on port {port} \
                     and is ready; the log of its container trilby-relay names the cause"
                );
                condition("False", Reason::NoReadyPod, message)
            }
            _ if self.inputs.problems.contains(&Problem::AppPortClosed) => {
                let message = Problem::AppPortClosed.to_string();
                condition("False", Reason::AppPortClosed, message)
            }
            (_, Some(_), ready) => {
                condition("True", Reason::PodsReady, format!("{ready} pods are ready"))
            }
        }
    }

    fn conflict(&self, outcome: &Outcome) -> ConditionValue {
        let condition =
            |status, reason, message| ConditionValue::new("Conflict", status, reason, message);
        match (&self.inputs.conflict, outcome.blocked.as_slice()) {
            (Some(conflict), _) => condition("True", conflict.reason, conflict.message.clone()),
            (None, []) => condition("False", Reason::NoConflict, String::new()),
            (None, blocked) => {
                let message = format!(
                    "the shared instance is not updated because objects that it does not own use \
                     the same names: {}; delete or rename them, or choose another app ID",
                    blocked.join(", "),
                );
                condition("True", Reason::NameTaken, message)
            }
        }
    }

    fn isolated(&self, outcome: &Outcome) -> Option<ConditionValue> {
        if outcome.network_restrictions.is_empty() {
            return None;
        }
        let message = format!(
            "if the cluster enforces NetworkPolicies, the policy {} blocks {}; to allow this traffic, \
             add a NetworkPolicy for the pods with the label {}, or list its sources in the Helm \
             value dapr_shared.networkPolicy",
            self.names.instance(),
            outcome.network_restrictions.join(" and "),
            self.selector(),
        );
        let reason = Reason::IngressRestricted;
        Some(ConditionValue::new("Isolated", "True", reason, message))
    }

    fn urls(&self, outcome: &Outcome) -> Option<Urls> {
        if outcome.domain.is_empty() {
            return self.inputs.previous.urls.clone();
        }
        let namespace = &self.namespace;
        let domain = &outcome.domain;
        Some(urls(self.names.endpoints(namespace, domain, outcome.tls)))
    }

    /// Returns the URLs for API keys. They stay unchanged after a failure, because each change
    /// rewrites the Secrets of all keys.
    fn key_urls(&self, outcome: &Outcome) -> Option<Urls> {
        if !self.keys.has_keys {
            return None;
        }
        if outcome.domain.is_empty() || outcome.error.is_some() || !outcome.blocked.is_empty() {
            return self.inputs.previous.key_urls.clone();
        }
        let internal = || {
            self.names
                .key_endpoints(&self.namespace, &outcome.domain, outcome.tls)
        };
        Some(urls(self.keys.route().map_or_else(internal, Route::urls)))
    }
}

/// Returns the status that marks a `SharedInstance` as rejected because of a conflict. Returns
/// `None` if the status is already up to date.
pub(crate) fn rejection_status(
    instance: &SharedInstance,
    conflict: &Conflict,
    now: Timestamp,
) -> Option<SharedInstanceStatus> {
    let previous = instance.status.clone().unwrap_or_default();
    let values = [
        ConditionValue::new("Ready", "False", conflict.reason, conflict.message.clone()),
        ConditionValue::new(
            "Conflict",
            "True",
            conflict.reason,
            conflict.message.clone(),
        ),
    ];
    let generation = instance.metadata.generation;
    let status = SharedInstanceStatus {
        observed_generation: generation,
        conditions: Some(conditions(
            values,
            conditions_of(&previous),
            generation,
            now,
        )),
        ..SharedInstanceStatus::default()
    };
    (status != previous).then_some(status)
}

fn urls([http, grpc]: [String; 2]) -> Urls {
    Urls {
        http: Some(http),
        grpc: Some(grpc),
    }
}

fn conditions_of(status: &SharedInstanceStatus) -> &[Condition] {
    status.conditions.as_deref().unwrap_or_default()
}

#[cfg(test)]
mod tests;
