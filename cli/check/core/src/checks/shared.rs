//! Checks shared instances. A shared instance is a daprd that several pods of an app use together.
//! The checks read the status conditions that the shared-instances service writes.

use jiff::SignedDuration;
use serde::Deserialize;
use serde_json::Value;
use trilby_crds::status::Condition;
use trilby_diagnostics::Reason::{self, InstancesNotReady, NoInstances};

use crate::Facts;
use crate::finding::Findings;

/// Time that a shared instance may take to become ready before it is reported.
pub(super) const STARTUP_GRACE_PERIOD: SignedDuration = SignedDuration::from_mins(2);

/// Reports at most one problem per shared instance. A conflict takes precedence, because it also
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
