//! Checks shared instances. A shared instance is a daprd that several pods of an app use together.
//! The checks read the status conditions that the shared-instances service writes.

use jiff::SignedDuration;
use serde::Deserialize;
use trilby_crds::status::Condition;
use trilby_diagnostics::Reason::{self, InstancesNotReady};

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
        if let Some((reason, fault)) = fault.and_then(|fault| Some((reason(facts, fault)?, fault)))
        {
            findings.add(reason, key, &*fault.message);
        }
    }
}

fn reason(facts: &Facts, fault: &Condition) -> Option<Reason> {
    let since = fault.last_transition_time.parse().unwrap_or_default();
    let is_starting = facts.time.duration_since(since) < STARTUP_GRACE_PERIOD;
    Reason::of_finding(&fault.reason).filter(|reason| *reason != InstancesNotReady || !is_starting)
}
