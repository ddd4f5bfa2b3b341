//! Parses the suite's output into a result for each test case.

use std::{collections::BTreeMap, fmt};

use trilby_test_process::summary;

/// State of a test case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    Started,
    Passed,
    /// The case failed, and then passed when it was repeated.
    Flaky,
    Skipped,
    Failed,
}

/// Results of all test cases, by name.
#[derive(Debug, Default)]
pub(crate) struct Report {
    cases: BTreeMap<String, Verdict>,
    /// The cases that must fail, each with the reason.
    expected_failures: BTreeMap<&'static str, &'static str>,
}

/// Prefix of all test case names. The suite is a single Go test, and each case is a subtest. The
/// steps of a case are nested subtests under `run`.
pub(super) const SUITE: &str = "Test_Integration/";

const EXPECTED_FAILURES: &str = include_str!("expected-failures.txt");

/// Prefix of the cases that skip themselves on a host that restricts unprivileged user namespaces,
/// such as Ubuntu 24.04. Any other skip is unexpected, because it would hide a case from the suite.
const NEEDS_USER_NAMESPACES: &str = "daprd/workflow/disk/";

/// More failures than this indicate a fault and not a busy host, so no case is repeated.
const MAX_RETRIES: usize = 20;

// === impl Verdict ===

impl Verdict {
    /// The columns of the table of results.
    const COLUMNS: [Self; 4] = [Self::Passed, Self::Flaky, Self::Skipped, Self::Failed];

    fn label(self) -> &'static str {
        match self {
            Self::Passed => "Passed",
            Self::Flaky => "Flaky",
            Self::Skipped => "Skipped",
            Self::Started | Self::Failed => "Failed",
        }
    }
}

// === impl Report ===

impl Report {
    /// Returns an empty report that expects the failures of Trilby's control plane.
    pub(crate) fn for_trilby() -> Self {
        let lines = EXPECTED_FAILURES.lines();
        let entries = lines.filter(|line| !line.starts_with('#'));
        Self {
            cases: BTreeMap::new(),
            expected_failures: entries.filter_map(|line| line.split_once(": ")).collect(),
        }
    }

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
        let verdict = match (word, self.cases.get(name)) {
            ("PASS", Some(Verdict::Failed | Verdict::Flaky)) => Verdict::Flaky,
            ("PASS", _) => Verdict::Passed,
            ("SKIP", _) => Verdict::Skipped,
            _ => Verdict::Failed,
        };
        self.cases.insert(name.to_owned(), verdict);
        Some(format!("{word} {name}"))
    }

    /// Returns the test cases that started but did not finish. A panic in any case aborts the suite
    /// and leaves all running cases unfinished.
    pub(crate) fn unfinished(&self) -> Vec<String> {
        self.with_verdict(Verdict::Started).cloned().collect()
    }

    /// Returns the failed test cases that get a second attempt.
    pub(crate) fn retries(&self) -> Vec<String> {
        let failed = self.with_verdict(Verdict::Failed);
        let is_unexpected = |name: &&String| !self.is_expected(name, Verdict::Failed);
        let failed: Vec<_> = failed.filter(is_unexpected).collect();
        if failed.len() > MAX_RETRIES {
            return Vec::new();
        }
        failed.into_iter().cloned().collect()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.cases.is_empty()
    }

    /// Returns the test cases whose result is not the expected one.
    pub(crate) fn unexpected(&self) -> Vec<&str> {
        let cases = self.cases.iter();
        let unexpected = cases.filter(|(name, verdict)| !self.is_expected(name, **verdict));
        unexpected.map(|(name, _)| name.as_str()).collect()
    }

    fn is_expected(&self, case: &str, verdict: Verdict) -> bool {
        let must_fail = self.expected_failures.contains_key(case);
        match verdict {
            Verdict::Passed | Verdict::Flaky => !must_fail,
            Verdict::Failed => must_fail,
            Verdict::Skipped => case.starts_with(NEEDS_USER_NAMESPACES),
            Verdict::Started => false,
        }
    }

    /// Prints the counts, and the cases that did not pass at the first attempt.
    pub(crate) fn publish(&self) {
        summary::table("groups", self);
        let passed = self.with_verdict(Verdict::Passed).count();
        summary::outcome(format!("{passed} of {} cases passed.", self.cases.len()));
        for (name, verdict, line) in self.exceptions() {
            match (self.expected_failures.get(name), verdict) {
                (Some(reason), Verdict::Failed) => {
                    summary::outcome(format!("{line}, as expected."));
                    println!("  {reason}");
                }
                (Some(_), _) => summary::problem(format!("{line}, but is listed as a failure")),
                (None, Verdict::Flaky) => summary::flaky(line),
                _ if self.is_expected(name, verdict) => {
                    summary::outcome(format!("{line}, as expected."));
                }
                _ => summary::problem(line),
            }
        }
    }

    /// Returns the name, the verdict and a description of each case that did not pass at once, or
    /// should not have passed.
    fn exceptions(&self) -> impl Iterator<Item = (&str, Verdict, String)> {
        let cases = self.cases.iter().filter(|(name, verdict)| {
            **verdict != Verdict::Passed || !self.is_expected(name, **verdict)
        });
        cases.map(|(name, &verdict)| (&**name, verdict, format!("{}: `{name}`", verdict.label())))
    }

    fn with_verdict(&self, verdict: Verdict) -> impl Iterator<Item = &String> {
        let cases = self.cases.iter();
        cases.filter_map(move |(name, found)| (*found == verdict).then_some(name))
    }

    /// Returns the number of cases for each group and [label](Verdict::label).
    fn groups(&self) -> BTreeMap<&str, BTreeMap<&str, usize>> {
        let mut groups = BTreeMap::<_, BTreeMap<_, _>>::new();
        for (name, verdict) in &self.cases {
            let group = name.split('/').next().unwrap_or(name);
            let counts = groups.entry(group).or_default();
            *counts.entry(verdict.label()).or_default() += 1;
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

/// Formats the counts of each group as a Markdown table.
impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let labels = Verdict::COLUMNS.map(Verdict::label);
        writeln!(f, "| Group | {} |", labels.join(" | "))?;
        writeln!(f, "|---|{}", "--:|".repeat(labels.len()))?;
        for (group, counts) in self.groups() {
            let row = labels.map(|label| counts.get(label).unwrap_or(&0).to_string());
            writeln!(f, "| `{group}` | {} |", row.join(" | "))?;
        }
        Ok(())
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

    /// Returns the report for results such as `PASS ports/sentry`.
    fn report_of(results: &[&str]) -> Report {
        let mut report = Report::for_trilby();
        for result in results {
            let (word, name) = result.split_once(' ').unwrap();
            report.read(&format!("--- {word}: {SUITE}{name} (0.01s)"));
        }
        report
    }

    fn listed(report: &Report) -> Vec<String> {
        report.exceptions().map(|(.., line)| line).collect()
    }

    #[test]
    fn counts_cases_by_group_and_tracks_unfinished_ones() {
        let mut report = Report::default();
        let finished: Vec<String> = OUTPUT
            .lines()
            .filter_map(|line| report.read(line))
            .collect();
        assert_eq!(finished, ["PASS ports/sentry", "FAIL ports/operator"]);
        let counts = BTreeMap::from([("Passed", 1), ("Failed", 1)]);
        assert_eq!(report.groups()["ports"], counts);
        assert_eq!(report.unfinished(), ["placement/quorum/notls"]);
        let unexpected = ["placement/quorum/notls", "ports/operator"];
        assert_eq!(report.unexpected(), unexpected);
        assert_eq!(listed(&report)[0], "Failed: `placement/quorum/notls`");
    }

    #[test]
    fn accepts_only_expected_skips() {
        let report = report_of(&["SKIP daprd/workflow/disk/diskfull", "SKIP ports/sentry"]);
        assert_eq!(report.unexpected(), ["ports/sentry"]);
        assert!(report.retries().is_empty());
        assert_eq!(
            listed(&report)[0],
            "Skipped: `daprd/workflow/disk/diskfull`"
        );
    }

    #[test]
    fn case_that_passes_when_repeated_is_flaky() {
        let first = ["FAIL a/b", "FAIL a/c", "FAIL scheduler/metrics/goroutines"];
        assert_eq!(report_of(&first).retries(), ["a/b", "a/c"]);
        let report = report_of(&["FAIL a/b", "FAIL a/c", "PASS a/b", "FAIL a/c"]);
        assert_eq!(report.unexpected(), ["a/c"]);
        assert_eq!(listed(&report), ["Flaky: `a/b`", "Failed: `a/c`"]);
    }

    #[test]
    fn listed_case_must_fail() {
        let case = "scheduler/metrics/goroutines";
        assert!(
            report_of(&[&format!("FAIL {case}")])
                .unexpected()
                .is_empty()
        );
        let passed = report_of(&[&format!("PASS {case}")]);
        assert_eq!(passed.unexpected(), [case]);
        assert_eq!(listed(&passed), [format!("Passed: `{case}`")]);
    }

    #[test]
    fn many_failures_are_not_repeated() {
        let failures: Vec<_> = (0..=MAX_RETRIES).map(|n| format!("FAIL a/{n}")).collect();
        let failures: Vec<_> = failures.iter().map(String::as_str).collect();
        assert!(report_of(&failures).retries().is_empty());
    }
}
