//! The result of a check.

use std::{collections::BTreeMap, fmt, time::Duration};

/// How many violations of one rule are printed for one fault.
const EXAMPLES: usize = 3;

/// A guarantee that a history can violate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Rule {
    /// Every tick of an acknowledged job is delivered.
    NoLoss,
    /// No job is delivered or counted before it is due.
    NotEarly,
    /// A stored counter never decreases.
    MonotonicCounter,
    /// A tick is repeated only as docs/concepts/scheduler.md allows.
    BoundedRepeats,
    /// An actor has one active instance.
    SingleActivation,
    /// The system works again after a fault is removed.
    Recovery,
}

/// One violation of a rule.
#[derive(Debug)]
pub(crate) struct Violation {
    pub(crate) rule: Rule,
    time: Duration,
    fault: Option<String>,
    detail: String,
}

/// How much a run exercised.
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

/// The counts and violations of a history.
#[derive(Debug, Default)]
pub(crate) struct Report {
    pub(crate) counts: Counts,
    pub(crate) violations: Vec<Violation>,
    /// The longest delay of a tick of a repeating job, including ticks that are still outstanding.
    pub(crate) repeating_lateness: Duration,
    /// The same for one-shot jobs. It includes the time to schedule a job that is due at once.
    pub(crate) one_shot_lateness: Duration,
    /// How long the oldest outstanding tick of a repeating job is overdue at the end.
    pub(crate) backlog: Duration,
    /// The time of the last entry that was checked.
    pub(super) time: Duration,
    /// The fault from which the system had not recovered at that time.
    pub(super) fault: Option<String>,
}

impl Report {
    /// Returns true if a tick of an acknowledged job has not been delivered.
    pub(crate) fn has_lost_jobs(&self) -> bool {
        let mut violations = self.violations.iter();
        violations.any(|violation| violation.rule == Rule::NoLoss)
    }

    pub(super) fn violate(&mut self, rule: Rule, detail: String) {
        self.violations.push(Violation {
            rule,
            time: self.time,
            fault: self.fault.clone(),
            detail,
        });
    }

    fn write_violations(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for violation in &self.violations {
            let fault = violation.fault.as_deref().unwrap_or("no fault");
            let group = groups.entry((violation.rule, fault)).or_default();
            group.push(violation);
        }
        for ((rule, fault), violations) in groups {
            writeln!(f, "  {} of {rule:?} ({fault})", violations.len())?;
            for Violation { time, detail, .. } in violations.into_iter().take(EXAMPLES) {
                writeln!(f, "    {:.1} s: {detail}", time.as_secs_f64())?;
            }
        }
        Ok(())
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counts = &self.counts;
        for (label, count) in [
            ("faults", counts.faults),
            ("process exits", counts.exits),
            ("jobs requested", counts.requested),
            ("jobs acknowledged", counts.acknowledged),
            ("deliveries", counts.deliveries),
            ("repeated deliveries", counts.repeats),
            ("counter writes", counts.counter_writes),
            ("actor calls", counts.calls),
            ("failed actor calls", counts.failed_calls),
            ("actor activations", counts.activations),
        ] {
            writeln!(f, "{label:<32}{count:>8}")?;
        }
        for (label, lateness) in [
            ("worst lateness, repeating jobs", self.repeating_lateness),
            ("worst lateness, one-shot jobs", self.one_shot_lateness),
        ] {
            writeln!(f, "{label:<32}{:>8.2} s", lateness.as_secs_f64())?;
        }
        writeln!(f, "{:<32}{:>8}", "violations", self.violations.len())?;
        self.write_violations(f)
    }
}
