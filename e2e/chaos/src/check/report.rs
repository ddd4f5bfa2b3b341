//! The result of checking a history.

use std::{collections::BTreeMap, fmt, time::Duration};

use trilby_test_process::summary;

/// Maximum number of violations to print for each combination of rule and fault.
const MAX_EXAMPLES: usize = 3;

/// A guarantee that the system must meet during a test run. The checker verifies each guarantee
/// against the recorded history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Rule {
    /// An acknowledged job is delivered for each of its due times.
    NoLoss,
    /// No job is delivered or counted before it is due.
    NotEarly,
    /// A job's stored count of completed runs never decreases.
    MonotonicCounter,
    /// Duplicate deliveries of a job occur only in the cases listed in docs/concepts/scheduler.md.
    BoundedRepeats,
    /// An actor has one active instance.
    SingleActivation,
    /// While a majority is healthy, no repeating job pauses for long, and some actor calls succeed.
    Availability,
    /// The system works again after a fault is removed.
    Recovery,
    /// A fault that is not an outage fails no call, delays no other job, and does not end the term.
    NoImpact,
}

/// One violation of a rule.
#[derive(Debug)]
pub(crate) struct Violation {
    pub(crate) rule: Rule,
    time: Duration,
    fault: Option<String>,
    detail: String,
}

/// Counts of the operations and events in a run.
#[derive(Debug, Default)]
pub(crate) struct Counts {
    pub(crate) faults: u64,
    pub(crate) exits: u64,
    pub(crate) requested: u64,
    pub(crate) acknowledged: u64,
    pub(crate) deliveries: u64,
    pub(crate) repeats: u64,
    pub(crate) counter_writes: u64,
    pub(crate) calls: u64,
    pub(crate) failed_calls: u64,
    pub(crate) activations: u64,
}

/// The result of checking a test run's history: event counts and rule violations.
#[derive(Debug, Default)]
pub(crate) struct Report {
    pub(crate) counts: Counts,
    pub(crate) violations: Vec<Violation>,
    /// The longest delivery delay of a repeating job. Includes deliveries that are still
    /// outstanding.
    pub(crate) repeating_lateness: Duration,
    /// The longest delivery delay of a one-shot job. If a job is due immediately, its delay
    /// includes the time to schedule the job.
    pub(crate) one_shot_lateness: Duration,
    /// The longest delay of a job during a fault that is not an outage.
    pub(super) harmless_delay: Duration,
    /// The longest time between two deliveries of a repeating job, except in outages.
    pub(super) job_pause: Duration,
    /// The longest time without any successful actor call, except in outages.
    pub(super) actor_pause: Duration,
    /// The delay of the oldest undelivered run among the repeating jobs, measured at the end of the
    /// test.
    pub(crate) backlog: Duration,
    /// The time of the last entry that was checked.
    pub(super) time: Duration,
    /// The faults that were active at the time of the last checked history entry. A fault counts as
    /// active until the system has recovered from it.
    pub(super) faults: Vec<String>,
}

impl Report {
    /// Returns true if an acknowledged job missed at least one of its deliveries.
    pub(crate) fn has_lost_jobs(&self) -> bool {
        let mut violations = self.violations.iter();
        violations.any(|violation| violation.rule == Rule::NoLoss)
    }

    pub(super) fn violate(&mut self, rule: Rule, detail: String) {
        self.violations.push(Violation {
            rule,
            time: self.time,
            fault: (!self.faults.is_empty()).then(|| self.faults.join("; ")),
            detail,
        });
    }

    /// Prints the figures and the violations.
    pub(crate) fn publish(&self) {
        summary::table("counts", self);
        let counts = &self.counts;
        summary::outcome(format!(
            "{} acknowledged jobs, {} repeated deliveries and {} violations.",
            counts.acknowledged,
            counts.repeats,
            self.violations.len()
        ));
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for violation in &self.violations {
            let fault = violation.fault.as_deref().unwrap_or("no fault");
            let group = groups.entry((violation.rule, fault)).or_default();
            group.push(violation);
        }
        for ((rule, fault), violations) in groups {
            let count = violations.len();
            summary::problem(format!("{count} violations of {rule:?} ({fault})"));
            for Violation { time, detail, .. } in violations.into_iter().take(MAX_EXAMPLES) {
                println!("  {:.1} s: {detail}", time.as_secs_f64());
            }
        }
    }
}

/// Formats the figures as a Markdown table.
impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counts = &self.counts;
        writeln!(f, "| Measure | Result |\n|---|--:|")?;
        for (label, count) in [
            ("Faults", counts.faults),
            ("Process exits", counts.exits),
            ("Jobs and reminders requested", counts.requested),
            ("Jobs and reminders acknowledged", counts.acknowledged),
            ("Deliveries", counts.deliveries),
            ("Repeated deliveries", counts.repeats),
            ("Counter writes", counts.counter_writes),
            ("Actor calls", counts.calls),
            ("Failed actor calls", counts.failed_calls),
            ("Actor activations", counts.activations),
        ] {
            writeln!(f, "| {label} | {count} |")?;
        }
        for (label, lateness) in [
            ("of repeating jobs", self.repeating_lateness),
            ("of one-shot jobs", self.one_shot_lateness),
            ("during faults that are not outages", self.harmless_delay),
        ] {
            let seconds = lateness.as_secs_f64();
            writeln!(f, "| Worst lateness {label} | {seconds:.2} s |")?;
        }
        for (label, pause) in [
            ("a repeating job", self.job_pause),
            ("all actor calls", self.actor_pause),
        ] {
            let seconds = pause.as_secs_f64();
            writeln!(f, "| Longest pause of {label} | {seconds:.2} s |")?;
        }
        writeln!(f, "| Violations | {} |", self.violations.len())
    }
}
