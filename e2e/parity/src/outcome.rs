//! Evaluates the apps' journal, and compares the outcomes of two control planes.

use std::{
    collections::{HashMap, HashSet},
    fmt,
    time::Duration,
};

/// Trilby may take this many times as long as Dapr, plus [`NOISE`], before it counts as slower. Two
/// runs of the same control plane can differ by this much.
const NOISE_FACTOR: f64 = 1.25;
const NOISE: Duration = Duration::from_secs(1);
/// The delay above which a request or a job of a steady load counts as slow.
const SLOW: Duration = Duration::from_secs(2);

/// What the apps observed in one scenario.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Outcome {
    /// Number of distinct jobs, reminders and activities that ran.
    pub(crate) ran: usize,
    /// Number of accepted jobs, reminders and workflows that have not completed.
    pub(crate) lost: usize,
    /// Number of executions after the first.
    repeated: usize,
    /// Number of additional runs of whole workflows, such as children that were started again.
    rerun: usize,
    /// Number of executions with the data of other work.
    pub(crate) corrupt: usize,
    /// Number of requests that failed.
    refused: usize,
    /// Number of workflows that did not complete until they were revived.
    pub(crate) stalled: usize,
    /// Number of requests and jobs of a steady load that were delayed by more than [`SLOW`].
    slow: usize,
    /// The longest such delay.
    delay: Duration,
    /// Time until the measured work had completed, or until the scenario gave up.
    pub(crate) duration: Duration,
}

/// The differences from Dapr that a scenario accepts.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Allowance {
    /// Additional repeats. A crash repeats whatever was in flight, which varies between runs.
    pub(crate) repeats: usize,
    /// True if requests may be refused, because the scenario enables a limit.
    pub(crate) may_refuse: bool,
    /// True if more workflows may start slowly, because Trilby pauses a workflow whose step is canceled.
    pub(crate) may_pause: bool,
    /// True if the durations are compared.
    pub(crate) is_timed: bool,
}

/// Returns the keys of the work in a journal that was accepted but has not run.
pub(crate) fn unfinished(journal: &str) -> HashSet<&str> {
    let keys = |wanted| -> HashSet<_> {
        let matching = entries(journal).filter(|(event, _)| *event == wanted);
        matching.map(|(_, key)| key).collect()
    };
    &keys("expected") - &keys("ran")
}

fn entries(journal: &str) -> impl Iterator<Item = (&str, &str)> {
    journal.lines().filter_map(|line| line.split_once(' '))
}

impl Outcome {
    /// Evaluates a journal. `e2e/parity/app/main.py` describes its lines.
    pub(crate) fn of(journal: &str) -> Self {
        let mut outcome = Self::default();
        let mut executions = HashMap::<_, usize>::new();
        let mut runs = HashSet::new();
        for (event, key) in entries(journal) {
            match event {
                "expected" => {}
                "run" => runs.extend(key.split_once(' ')),
                "ran" => *executions.entry(key).or_default() += 1,
                "refused" => outcome.refused += 1,
                "delayed" => {
                    let delay = Duration::from_millis(key.parse().unwrap_or_default());
                    outcome.slow += usize::from(delay > SLOW);
                    outcome.delay = outcome.delay.max(delay);
                }
                _ => outcome.corrupt += 1,
            }
        }
        let workflows: HashSet<_> = runs.iter().map(|(key, _)| key).collect();
        Self {
            ran: executions.len(),
            rerun: runs.len() - workflows.len(),
            lost: unfinished(journal).len(),
            repeated: executions.values().map(|count| count - 1).sum(),
            ..outcome
        }
    }

    /// Returns true if this outcome is worse than `dapr` by more than the allowance.
    pub(crate) fn is_worse_than(&self, dapr: &Self, allowance: Allowance) -> bool {
        let is_slower = self.duration > dapr.duration.mul_f64(NOISE_FACTOR) + NOISE;
        let has_done_less = self.refused > dapr.refused || self.ran < dapr.ran;
        self.lost > dapr.lost
            || self.corrupt > dapr.corrupt
            || self.rerun > dapr.rerun
            || self.stalled > dapr.stalled
            || (self.slow > dapr.slow && !allowance.may_pause)
            || self.repeated > dapr.repeated + allowance.repeats
            || (has_done_less && !allowance.may_refuse)
            || (is_slower && allowance.is_timed)
    }

    /// Returns each kind of fault that has occurred with its count, such as `, 2 lost, 1 refused`.
    pub(crate) fn faults(&self) -> impl fmt::Display {
        let faults = [
            (self.lost, "lost"),
            (self.corrupt, "with other data"),
            (self.repeated, "repeated"),
            (self.rerun, "started again"),
            (self.refused, "refused"),
            (self.stalled, "stalled"),
            (self.slow, "slow"),
        ];
        fmt::from_fn(move |f| {
            let mut occurred = faults.iter().filter(|(count, _)| *count > 0);
            occurred.try_for_each(|(count, fault)| write!(f, ", {count} {fault}"))
        })
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = self.duration.as_secs_f64();
        write!(f, "{} ran, {seconds:.1} s{}", self.ran, self.faults())?;
        if !self.delay.is_zero() {
            write!(f, ", delayed by up to {:.1} s", self.delay.as_secs_f64())?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEALTHY: &str = "expected a\nran a\nran b\nexpected b\n";

    #[test]
    fn each_kind_of_fault_is_worse() {
        let dapr = Outcome::of(HEALTHY);
        assert!(!dapr.is_worse_than(&dapr, Allowance::default()));
        for fault in [
            "expected c",
            "ran a",
            "run a 1\nrun a 2",
            "refused c",
            "corrupt a",
            "delayed 2001",
        ] {
            let trilby = Outcome::of(&format!("{HEALTHY}{fault}\n"));
            assert!(trilby.is_worse_than(&dapr, Allowance::default()), "{fault}");
        }
    }

    #[test]
    fn a_delay_is_worse_only_beyond_the_noise() {
        let lasting = |seconds| Outcome {
            duration: Duration::from_secs(seconds),
            ..Outcome::default()
        };
        let allowance = Allowance {
            is_timed: true,
            ..Allowance::default()
        };
        assert!(!lasting(11).is_worse_than(&lasting(8), allowance));
        assert!(lasting(12).is_worse_than(&lasting(8), allowance));
    }
}
