//! Checks shared instances. A shared instance is a daprd that several pods of an app use together.

use jiff::SignedDuration;
use serde::Deserialize;
use serde_json::Value;
use trilby_crds::status::Condition;
use trilby_diagnostics::Reason::{
    self, CapacityLimited, InstancesNotReady, NoInstances, SharedModeRefused, SidecarFallback,
};
use trilby_model::shared::MODE;
use trilby_sidecar::shared::Choice;

use crate::Facts;
use crate::finding::Findings;

/// Time that a shared instance may take to become ready before it is reported.
pub(super) const STARTUP_GRACE_PERIOD: SignedDuration = SignedDuration::from_mins(2);

/// Reports each setting that keeps a workload from using the shared instance that its mode requests.
pub(super) fn obstacles(facts: &Facts, findings: &mut Findings) {
    facts.for_each_candidate(|workload| {
        let reason = match workload.choice() {
            Choice::Refused(_) => SharedModeRefused,
            Choice::Fallback(_) => SidecarFallback,
            Choice::Sidecar | Choice::Shared(_) | Choice::Unknown(_) => return,
        };
        for obstacle in workload.obstacles() {
            let message = format!(
                "{} of {}: {}",
                obstacle.field, obstacle.object, obstacle.effect
            );
            let remedy = format!("{}, or set `{MODE}` to `sidecar`", obstacle.remedy);
            findings.add(reason, workload.key, message).remedy = remedy.into();
        }
    });
}

/// Reports at most one condition per shared instance. A conflict takes precedence, because it also
/// explains why the instance is not ready.
pub(super) fn conditions(facts: &Facts, findings: &mut Findings) {
    for (key, instance) in facts.shared_instances() {
        let conditions = Vec::<Condition>::deserialize(&instance["status"]["conditions"]);
        let conditions = conditions.unwrap_or_default();
        let fault = [("Conflict", "True"), ("Ready", "False"), ("Ready", "True")]
            .into_iter()
            .find_map(|expected| {
                let mut conditions = conditions.iter();
                conditions.find(|condition| (&*condition.type_, &*condition.status) == expected)
            });
        let Some(fault) = fault else {
            continue;
        };
        if let Some(reason) = reason(facts, instance, fault) {
            let finding = findings.add(reason, key, &*fault.message);
            if fault.reason == NoInstances.name() {
                finding.remedy = NoInstances.remedy().into();
            }
        }
    }
}

/// Reports each setting that gives an app less capacity or availability than sidecars would.
pub(super) fn capacity(facts: &Facts, findings: &mut Findings) {
    for (key, instance) in facts.shared_instances() {
        let conditions = instance["status"]["conditions"]
            .as_array()
            .into_iter()
            .flatten();
        let limited = conditions.filter(|condition| condition["reason"] == CapacityLimited.name());
        let messages = limited.filter_map(|condition| condition["message"].as_str());
        for line in messages.flat_map(str::lines) {
            findings.add(CapacityLimited, key, line);
        }
    }
}

fn reason(facts: &Facts, instance: &Value, fault: &Condition) -> Option<Reason> {
    let reason = if fault.reason == NoInstances.name() {
        // An instance may be scaled to zero together with its app.
        let bound_pods = instance["status"]["boundPods"].as_u64().unwrap_or_default();
        (bound_pods > 0).then_some(InstancesNotReady)
    } else {
        Reason::of_finding(&fault.reason)
    };
    let since = fault.last_transition_time.parse().unwrap_or_default();
    let is_starting = facts.time.duration_since(since) < STARTUP_GRACE_PERIOD;
    reason.filter(|reason| *reason != InstancesNotReady || !is_starting)
}
