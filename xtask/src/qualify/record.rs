//! The stored result of a suite.

use std::fmt;

use serde::{Deserialize, Serialize};
use trilby_test_process::summary::Summary;

use super::checksums::Checksums;

/// The result of a suite on one build.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Status {
    Passed,
    /// The suite or one of its cases has both failed and passed, without a fix in between.
    Flaky,
    Failed,
    NotRun,
}

/// The latest run of a suite.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Record {
    /// The day on which the run ended, in UTC.
    pub(super) date: String,
    /// The duration of the command, which includes any download or build of its tools.
    pub(super) minutes: u64,
    pub(super) host: String,
    /// The version number of the sidecars, if the suite ran any.
    pub(super) daprd: Option<String>,
    pub(super) has_passed: bool,
    /// The cause of a failure. A maintainer writes it into the file after the run.
    pub(super) explanation: Option<String>,
    /// What has failed in earlier runs with the same `checksums` and `tests`.
    pub(super) earlier_failures: Vec<String>,
    pub(super) summary: Summary,
    /// The parts of the build that the run used.
    pub(super) checksums: Checksums,
    /// The checksum of the suite's own code.
    pub(super) tests: String,
}

// === impl Status ===

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Passed => "Passed",
            Self::Flaky => "Flaky",
            Self::Failed => "Failed",
            Self::NotRun => "Not run",
        })
    }
}

// === impl Record ===

impl Record {
    pub(super) fn status(&self) -> Status {
        if !self.has_passed {
            Status::Failed
        } else if self.causes().next().is_some() {
            Status::Flaky
        } else {
            Status::Passed
        }
    }

    /// Returns the reasons why the status is not [`Status::Passed`].
    pub(super) fn causes(&self) -> impl Iterator<Item = &String> {
        let Summary {
            problems, flaky, ..
        } = &self.summary;
        problems.iter().chain(flaky).chain(&self.earlier_failures)
    }

    /// Keeps the failures of the `previous` run, unless the product or the suite has changed since.
    pub(super) fn follow(&mut self, previous: &Self) {
        if self.checksums == previous.checksums && self.tests == previous.tests {
            let is_new = |cause: &&String| !self.causes().any(|own| own == *cause);
            self.earlier_failures = previous.causes().filter(is_new).cloned().collect();
            self.explanation.clone_from(&previous.explanation);
        }
    }
}
