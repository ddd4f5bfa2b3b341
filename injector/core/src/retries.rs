//! Decides which workloads should retry pod creation after an outage of the injector, and when.
//!
//! While the API server cannot call the webhook, it refuses pods that request a sidecar. The
//! controller of each workload then backs off, for up to 1,000 s (60 s for a Job). Any update of
//! the workload makes the controller try again (Kubernetes: `updateRS`, `updateDaemonset` and
//! `updateJob` in `pkg/controller`, and the handler in `NewStatefulSetController`).
//!
//! Events only select the workloads to inspect, because they can be outdated or forged. The
//! workload's status shows whether pods are still missing.

use std::{collections::BTreeMap, time::Duration};

use k8s_openapi::api::core::v1::Event;
use serde::Deserialize;
use serde_json::Value;
use trilby_sidecar::PartialPod;

use crate::workload::{Kind, Workload};

/// The annotation that the injector updates on a workload. Its value is the time of the update.
pub const RETRIED_AT: &str = "trilby.dev/pod-creation-retried-at";
/// The webhook's name as it appears in the API server's errors.
const WEBHOOK: &str = "webhook \"sidecar-injector.dapr.io\"";
const FAILED: &str = "FailedCreate";
const CREATED: &str = "SuccessfulCreate";
/// Prefix of the message after ten similar Events (client-go: `tools/record/events_cache.go`).
const COMBINED: &str = "(combined from similar events)";
/// Maximum number of rounds after an outage. One round is not enough, because kube-proxy and other
/// API server replicas can take longer to reach the webhook.
const MAX_ROUNDS: u8 = 6;
/// Time between two probes. After an outage that is too short for a probe to notice, the back-off is
/// equally short.
const PROBE_INTERVAL: Duration = Duration::from_secs(10);
/// The longest time between two probes that the API server forbids.
const MAX_PROBE_INTERVAL: Duration = Duration::from_mins(30);

/// Tracks whether a round of retries is due.
#[derive(Debug, Default)]
pub struct RetrySchedule {
    rounds_left: u8,
    follows_outage: bool,
    forbidden_probes: u32,
    has_had_permission: bool,
}

/// The workloads whose pods may have been refused, with the evidence for each.
#[derive(Debug, Default)]
pub struct Suspects(BTreeMap<Suspect, Evidence>);

/// The reason to inspect a workload. The variants are ordered from weak to strong.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Evidence {
    /// The workload has created many pods. A controller publishes 25 Events about a workload and
    /// then one every five minutes, so the Event about a refusal may have been dropped. Kubernetes
    /// 1.34 counts warnings separately, but 1.32 does not.
    Busy,
    /// An Event reports that the webhook refused a pod.
    Refused,
}

/// A workload whose pods may have been refused.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Suspect(Workload);

// === impl RetrySchedule ===

impl RetrySchedule {
    /// Records whether the API server has forbidden a probe, and returns the time until the next one.
    ///
    /// The chart grants the permission only with its admission policies. If no probe has ever been
    /// allowed, the time doubles with each probe, because each one appears in the audit log.
    pub fn next_probe(&mut self, was_forbidden: bool) -> Duration {
        self.has_had_permission |= !was_forbidden;
        if self.has_had_permission {
            return PROBE_INTERVAL;
        }
        self.forbidden_probes = self.forbidden_probes.saturating_add(1);
        let factor = 2_u32.saturating_pow(self.forbidden_probes);
        (PROBE_INTERVAL * factor).min(MAX_PROBE_INTERVAL)
    }

    /// Records that the API server failed to reach the webhook.
    pub const fn unreachable(&mut self) {
        self.follows_outage = true;
        self.request();
    }

    /// Requests retries for the refusals that Events report, although no outage was observed.
    pub const fn request(&mut self) {
        self.rounds_left = MAX_ROUNDS;
    }

    /// Returns the reasons of the Events that the next round needs, or `None` if no round is due.
    pub const fn due(&self) -> Option<&'static [&'static str]> {
        match (self.rounds_left, self.follows_outage) {
            (0, _) => None,
            (_, false) => Some(&[FAILED]),
            (_, true) => Some(&[FAILED, CREATED]),
        }
    }

    /// Records the end of a round. `is_complete` is true if no workload lacked pods.
    pub fn finish_round(&mut self, is_complete: bool) {
        self.rounds_left = self.rounds_left.saturating_sub(1);
        if is_complete || self.rounds_left == 0 {
            *self = Self::default();
        }
    }
}

// === impl Suspects ===

impl Suspects {
    /// Adds the workload that `event` is about, if the Event is evidence of a refusal.
    pub fn add(&mut self, event: &Event) {
        if let Some((workload, evidence)) = Suspect::of(event).zip(Evidence::of(event)) {
            let known = self.0.entry(workload).or_insert(evidence);
            *known = evidence.max(*known);
        }
    }

    /// Returns each workload once, with its strongest evidence.
    pub fn into_workloads(self) -> impl Iterator<Item = (Suspect, Evidence)> {
        self.0.into_iter()
    }
}

// === impl Evidence ===

impl Evidence {
    fn of(event: &Event) -> Option<Self> {
        let message = event.message.as_deref()?;
        match event.reason.as_deref()? {
            FAILED if message.contains(WEBHOOK) => Some(Self::Refused),
            CREATED if message.starts_with(COMBINED) => Some(Self::Busy),
            _ => None,
        }
    }
}

// === impl Suspect ===

impl Suspect {
    /// Uses the Event's own namespace, so that a forged Event cannot select another tenant's
    /// workload.
    fn of(event: &Event) -> Option<Self> {
        let object = &event.involved_object;
        let workload = Workload::new(
            object.api_version.as_deref()?,
            object.kind.as_deref()?,
            event.metadata.namespace.as_deref()?,
            object.name.as_deref()?,
        );
        workload.map(Self)
    }

    /// Returns the workload to inspect.
    pub const fn workload(&self) -> &Workload {
        &self.0
    }

    /// Returns true if the controller may be backing off because of the injector. `object` is the
    /// current state of the workload.
    pub fn needs_retry(&self, evidence: Evidence, object: &Value) -> bool {
        let template = PartialPod::deserialize(&object["spec"]["template"]);
        let uses_dapr = template.is_ok_and(|pod| pod.metadata.opt_in().is_some());
        (evidence == Evidence::Refused || uses_dapr)
            && object["metadata"]["deletionTimestamp"].is_null()
            && self.0.kind().lacks_pods(&object["spec"], &object["status"])
    }
}

// === impl Kind ===

impl Kind {
    fn lacks_pods(self, spec: &Value, status: &Value) -> bool {
        match self {
            Self::ReplicaSet | Self::ReplicationController | Self::StatefulSet => {
                count(&status["replicas"]) < count(&spec["replicas"])
            }
            Self::DaemonSet => {
                // With `maxSurge`, an old pod stays on its node until the new pod exists.
                let surges = spec["updateStrategy"]["type"] == "RollingUpdate";
                let pods = if surges {
                    "updatedNumberScheduled"
                } else {
                    "currentNumberScheduled"
                };
                count(&status[pods]) < count(&status["desiredNumberScheduled"])
            }
            Self::Job => {
                let remaining = spec["completions"].as_u64().unwrap_or(u64::MAX);
                let remaining = remaining.saturating_sub(count(&status["succeeded"]));
                let desired = count(&spec["parallelism"]).min(remaining);
                count(&status["active"]) < desired && !is_stopped(status)
            }
        }
    }
}

/// Reads a counter. The API server omits most counters that are zero.
fn count(field: &Value) -> u64 {
    field.as_u64().unwrap_or_default()
}

/// Returns true if the status belongs to a Job that has finished or is suspended.
fn is_stopped(status: &Value) -> bool {
    let mut conditions = status["conditions"].as_array().into_iter().flatten();
    conditions.any(|condition| {
        let kind = condition["type"].as_str();
        condition["status"] == "True" && matches!(kind, Some("Complete" | "Failed" | "Suspended"))
    })
}

#[cfg(test)]
mod tests;
