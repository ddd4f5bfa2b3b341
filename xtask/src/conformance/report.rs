//! Parses the suite's output into a result for each test case.

use std::{collections::BTreeMap, fmt};

/// State of a test case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    Started,
    Passed,
    Failed,
}

/// Results of all test cases, by name.
#[derive(Debug, Default)]
pub(crate) struct Report {
    cases: BTreeMap<String, Verdict>,
}

/// Prefix of all test case names. The suite is a single Go test, and each case is a subtest. The
/// steps of a case are nested subtests under `run`.
pub(super) const SUITE: &str = "Test_Integration/";

/// The case that expects a metric of the Go runtime. The report still lists it as failed.
const NEEDS_GO_RUNTIME: &str = "scheduler/metrics/goroutines";

// === impl Report ===

impl Report {
    /// Parses one line of output. If the line reports the end of a test case, returns the result
    /// and name of that case.
    pub(crate) fn read(&mut self, line: &str) -> Option<String> {
        // With `-test.v=test2json`, which reports each result immediately, Go prefixes its own
        // lines with this byte.
        let line = line.trim_start_matches('\u{16}').trim_start();
        if let Some(rest) = line.strip_prefix("=== RUN ") {
            let name = case(rest.trim())?.to_owned();
            self.cases.entry(name).or_insert(Verdict::Started);
            return None;
        }
        let (word, rest) = line.strip_prefix("--- ")?.split_once(": ")?;
        let name = case(rest.split(' ').next()?)?;
        let verdict = if word == "PASS" {
            Verdict::Passed
        } else {
            Verdict::Failed
        };
        self.cases.insert(name.to_owned(), verdict);
        Some(format!("{word} {name}"))
    }

    /// Returns the test cases that started but did not finish. A panic in any case aborts the suite
    /// and leaves all running cases unfinished.
    pub(crate) fn unfinished(&self) -> Vec<String> {
        let started = self
            .cases
            .iter()
            .filter(|(_, verdict)| **verdict == Verdict::Started);
        started.map(|(name, _)| name.clone()).collect()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.cases.is_empty()
    }

    /// Returns true if every case passed, except for the one that cannot pass.
    pub(crate) fn is_clean(&self) -> bool {
        self.cases.iter().all(|(name, verdict)| match verdict {
            Verdict::Passed => true,
            Verdict::Failed => name == NEEDS_GO_RUNTIME,
            Verdict::Started => false,
        })
    }

    fn groups(&self) -> BTreeMap<&str, (usize, usize)> {
        let mut groups = BTreeMap::<_, (usize, usize)>::new();
        for (name, verdict) in &self.cases {
            let group = name.split('/').next().unwrap_or(name);
            let (passed, failed) = groups.entry(group).or_default();
            *(if *verdict == Verdict::Passed {
                passed
            } else {
                failed
            }) += 1;
        }
        groups
    }
}

/// Returns the test case name for the Go test `test`. Returns `None` if `test` is the suite's setup
/// or a step within a case.
fn case(test: &str) -> Option<&str> {
    let name = test.strip_prefix(SUITE)?;
    let step = name == "build_binaries" || name.split('/').any(|part| part == "run");
    (!step).then_some(name)
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:<12} {:>6} {:>6}", "group", "passed", "failed")?;
        for (group, (passed, failed)) in self.groups() {
            writeln!(f, "{group:<12} {passed:>6} {failed:>6}")?;
        }
        let failed = self
            .cases
            .iter()
            .filter(|(_, verdict)| **verdict != Verdict::Passed);
        failed
            .into_iter()
            .try_for_each(|(name, _)| writeln!(f, "failed: {name}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OUTPUT: &str = "\
\u{16}=== RUN   Test_Integration
\u{16}=== RUN   Test_Integration/ports/sentry
\u{16}=== RUN   Test_Integration/ports/sentry/run
\u{16}=== RUN   Test_Integration/ports/operator
\u{16}=== RUN   Test_Integration/placement/quorum/notls
\u{16}--- PASS: Test_Integration/build_binaries (0.00s)
\u{16}        --- PASS: Test_Integration/ports/sentry/run (0.10s)
\u{16}    --- PASS: Test_Integration/ports/sentry (0.26s)
    --- FAIL: Test_Integration/ports/operator (30.45s)
panic: runtime error";

    #[test]
    fn counts_cases_by_group_and_tracks_unfinished_ones() {
        let mut report = Report::default();
        let finished: Vec<String> = OUTPUT
            .lines()
            .filter_map(|line| report.read(line))
            .collect();
        assert_eq!(finished, ["PASS ports/sentry", "FAIL ports/operator"]);
        assert_eq!(report.groups()["ports"], (1, 1));
        assert_eq!(report.unfinished(), ["placement/quorum/notls"]);
        assert!(!report.is_clean());
        assert!(
            report
                .to_string()
                .contains("failed: placement/quorum/notls")
        );
    }
}
