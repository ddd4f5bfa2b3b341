//! Shared instances, by the conditions that their service writes.

use jiff::SignedDuration;
use serde::Deserialize;
use trilby_crds::status::Condition;
use trilby_diagnostics::Reason::{self, InstancesNotReady};

use crate::Facts;
use crate::finding::Findings;

/// Instances that are not ready for so long are not just starting.
const START_TIME: SignedDuration = SignedDuration::from_mins(2);

/// A conflict is also why instances are not ready, so it alone is told.
pub(super) fn conditions(facts: &Facts, found: &mut Findings) {
    for (key, instance) in facts.shared_instances() {
        let conditions = Vec::<Condition>::deserialize(&instance["status"]["conditions"]);
        let conditions = conditions.unwrap_or_default();
        let fault = [("Conflict", "True"), ("Ready", "False")]
            .into_iter()
            .find_map(|wanted| {
                let mut conditions = conditions.iter();
                conditions.find(|it| (&*it.type_, &*it.status) == wanted)
            });
        if let Some((reason, fault)) = fault.and_then(|it| Some((reason(facts, it)?, it))) {
            found.add(reason, key, &*fault.message);
        }
    }
}

fn reason(facts: &Facts, fault: &Condition) -> Option<Reason> {
    let since = fault.last_transition_time.parse().unwrap_or_default();
    let is_starting = facts.time.duration_since(since) < START_TIME;
    Reason::named(&fault.reason).filter(|it| *it != InstancesNotReady || !is_starting)
}
