//! Checks the recorded history of a test run. The checker is a pure function that finds rule
//! violations and counts events.

mod actors;
mod availability;
mod harmless;
mod jobs;
mod report;
#[cfg(test)]
mod tests;

pub(crate) use self::report::{Report, Rule};
use trilby_testbed::workload::{Entry, Event};

use self::{actors::Actors, availability::Availability, harmless::Harmless, jobs::Jobs};

/// Checks a test run's history against all rules. The entries must be sorted by the time of their
/// observation.
pub(crate) fn check(history: &[Entry]) -> Report {
    let mut jobs = Jobs::default();
    let mut actors = Actors::default();
    let mut harmless = Harmless::default();
    let mut availability = Availability::default();
    let mut report = Report::default();
    for (time, event) in history {
        report.time = *time;
        observe_faults(event, &mut report);
        harmless.observe(event, &mut report);
        jobs.observe(event, &harmless, &mut report);
        actors.observe(event, &mut report);
        availability.observe(event, &mut report);
    }
    jobs.finish(&mut report);
    report
}

fn observe_faults(event: &Event, report: &mut Report) {
    match event {
        Event::Injected { fault, .. } => {
            report.counts.faults += 1;
            report.faults.push(fault.clone());
        }
        Event::Recovered => report.faults.clear(),
        Event::NotRecovered { reason } => report.violate(Rule::Recovery, reason.clone()),
        Event::Exited { .. } => report.counts.exits += 1,
        _ => {}
    }
}
