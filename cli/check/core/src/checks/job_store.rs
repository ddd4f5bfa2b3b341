//! Checks the scheduler's PostgreSQL database, and moves between job stores.

use jiff::Timestamp;
use trilby_diagnostics::Reason::{self, DatabaseNotDurable, DatabaseUnavailable, SchedulerPaused};

use crate::facts::{PodFacts, SCHEDULER};
use crate::finding::Findings;
use crate::{FactSource, Facts, ObjectKey};

pub(super) fn paused(facts: &Facts, findings: &mut Findings) {
    for scheduler in facts.schedulers() {
        if scheduler.is_paused() {
            let message = "the scheduler rejects all calls of sidecars";
            findings.add(SchedulerPaused, scheduler.key, message);
        }
    }
}

/// Repeats what the replicas have reported in Events, because only they can reach the database.
pub(super) fn database(facts: &Facts, findings: &mut Findings) {
    for scheduler in facts.schedulers() {
        let mut not_durable = None;
        for (key, pod) in facts.pods_of(scheduler) {
            // A replica becomes ready again when it can use the database.
            let fault = latest_warning(facts, key, pod, DatabaseUnavailable);
            if let Some((_, message)) = fault
                && !pod.is_ready()
            {
                findings.add(DatabaseUnavailable, key, message);
            }
            not_durable = not_durable.max(latest_warning(facts, key, pod, DatabaseNotDurable));
        }
        if let Some((time, message)) = not_durable {
            let message = format!("reported at {time:.0}: {message}");
            findings.add(DatabaseNotDurable, scheduler.key, message);
        }
    }
}

/// Returns the time and the message of the newest Event with this reason that the running scheduler
/// process in a pod has published.
fn latest_warning<'a>(
    facts: &'a Facts,
    key: &ObjectKey,
    pod: &PodFacts,
    reason: Reason,
) -> Option<(Timestamp, &'a str)> {
    let mut containers = pod.containers.iter();
    let container = containers.find(|container| container.name == SCHEDULER)?;
    let started = container.running_since?;
    facts
        .objects(FactSource::SchedulerWarnings)
        .filter(|(event, _)| event.namespace == key.namespace)
        .map(|(_, event)| event)
        .filter(|event| event["involvedObject"]["name"] == *key.name)
        .filter(|event| event["reason"] == reason.name())
        .filter_map(|event| {
            let time: Timestamp = event["eventTime"].as_str()?.parse().ok()?;
            Some((time, event["message"].as_str()?))
        })
        .filter(|(time, _)| *time >= started)
        .max()
}
