//! The stored result of a suite.

use std::fmt;

use serde::{Deserialize, Serialize};
use trilby_test_process::summary::Summary;

/// The suffix of a commit whose working tree had other changes.
pub(super) const MODIFIED: &str = "-dirty";

/// The result of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Status {
    Passed,
    /// The suite or one of its cases has both failed and passed on the same commit.
    Flaky,
    Failed,
}

/// The latest run of a suite.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Record {
    /// The abbreviated commit that was tested.
    pub(super) commit: String,
    /// The day on which the run ended, in UTC.
    pub(super) date: String,
    /// The duration of the command, which includes any download or build of its tools.
    pub(super) minutes: u64,
    pub(super) host: String,
    pub(super) has_passed: bool,
    /// What has failed in earlier runs on the same commit.
    pub(super) earlier_failures: Vec<String>,
    pub(super) summary: Summary,
}

// === impl Status ===

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Passed => "Passed",
            Self::Flaky => "Flaky",
            Self::Failed => "Failed",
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

    /// Returns true if the run tested exactly the files of `commit`.
    pub(super) fn is_of(&self, commit: &str) -> bool {
        self.commit == commit && !commit.ends_with(MODIFIED)
    }

    /// Keeps the failures of the `previous` run, if it tested the same commit.
    pub(super) fn follow(&mut self, previous: &Self) {
        if previous.is_of(&self.commit) {
            let is_new = |cause: &&String| !self.causes().any(|own| own == *cause);
            self.earlier_failures = previous.causes().filter(is_new).cloned().collect();
        }
    }
}
