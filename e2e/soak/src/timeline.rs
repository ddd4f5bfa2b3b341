//! The changes of a run, and the requests that failed during each of them.

use std::fmt::Write as _;

use jiff::Timestamp;
use trilby_e2e::shop::Failure;

/// What a change may do to the requests of the customers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Impact {
    /// No request may fail.
    None,
    /// The change stops an app, a sidecar or a component, so the requests in flight can fail.
    Failures,
}

/// One change. It lasts until the next change starts.
#[derive(Debug)]
pub(crate) struct Entry {
    pub(crate) description: &'static str,
    pub(crate) impact: Impact,
    pub(crate) started: Timestamp,
    /// The reason why the change could not be made, or did not take effect.
    pub(crate) error: Option<String>,
}

/// The changes in chronological order.
#[derive(Debug, Default)]
pub(crate) struct Timeline(pub(crate) Vec<Entry>);

// === impl Timeline ===

impl Timeline {
    /// Returns the change during which a request started.
    pub(crate) fn cause(&self, failure: &Failure) -> Option<&Entry> {
        let has_started = |entry: &&Entry| entry.started.as_millisecond() <= failure.started;
        self.0.iter().rfind(has_started).or(self.0.first())
    }

    /// Returns a Markdown table with a row for each kind of change.
    pub(crate) fn table(&self, failures: &[Failure]) -> String {
        let mut table = "| Change | Times | Failed requests |\n|---|--:|--:|\n".to_owned();
        for kind in self.kinds() {
            let description = kind.description;
            let entries = self.0.iter();
            let times = entries.filter(|entry| entry.description == description);
            let times = times.count();
            let failed = self.failed_during(description, failures);
            let _ = writeln!(table, "| {description} | {times} | {failed} |");
        }
        table
    }

    /// Describes the changes that failed, and those that had more impact than they may.
    pub(crate) fn problems(&self, failures: &[Failure]) -> Vec<String> {
        let errors = self.0.iter().filter_map(|entry| {
            let error = entry.error.as_ref()?.lines().next()?;
            Some(format!("{}: {error}", entry.description))
        });
        let harmless = self.kinds().filter(|kind| kind.impact == Impact::None);
        let impacts = harmless.filter_map(|kind| {
            let failed = self.failed_during(kind.description, failures);
            (failed > 0).then(|| format!("{}: {failed} requests failed", kind.description))
        });
        errors.chain(impacts).collect()
    }

    /// Returns the changes of the first round.
    fn kinds(&self) -> impl Iterator<Item = &Entry> {
        let first = self.0.first();
        let is_new =
            move |entry: &&Entry| Some(entry.description) != first.map(|entry| entry.description);
        first
            .into_iter()
            .chain(self.0.iter().skip(1).take_while(is_new))
    }

    fn failed_during(&self, description: &str, failures: &[Failure]) -> usize {
        let causes = failures.iter().filter_map(|failure| self.cause(failure));
        causes
            .filter(|cause| cause.description == description)
            .count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns two rounds of a harmless and a disruptive change, each of which lasts 10 seconds.
    fn timeline() -> Timeline {
        let round = [("harmless", Impact::None), ("disruptive", Impact::Failures)];
        let entries = round.repeat(2).into_iter().zip(0..);
        let entries = entries.map(|((description, impact), index)| Entry {
            description,
            impact,
            started: Timestamp::from_second(index * 10).unwrap(),
            error: None,
        });
        Timeline(entries.collect())
    }

    fn failure(second: i64) -> Failure {
        Failure {
            started: second * 1000,
            description: String::new(),
        }
    }

    #[test]
    fn counts_failures_for_each_kind_of_change() {
        let table = timeline().table(&[10, 19, 20, 45].map(failure));
        assert!(
            table.ends_with("|\n| harmless | 2 | 1 |\n| disruptive | 2 | 3 |\n"),
            "{table}"
        );
    }

    #[test]
    fn only_a_disruptive_change_may_fail_requests() {
        assert_eq!(timeline().problems(&[failure(15)]), [""; 0]);
        let problems = timeline().problems(&[failure(25)]);
        assert_eq!(problems, ["harmless: 1 requests failed"]);
    }

    #[test]
    fn change_without_effect_is_a_problem() {
        let mut timeline = timeline();
        timeline.0[3].error = Some("timed out\ndetails".to_owned());
        assert_eq!(timeline.problems(&[]), ["disruptive: timed out"]);
    }
}
