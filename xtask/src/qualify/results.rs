//! The committed results in `docs/testing/results`.

use std::{collections::BTreeMap, fs, path::Path};

use anyhow::{Context, Result};
use trilby_packaging::files;

use super::{record::Record, suite::Suite};

/// Has one file for each suite.
const FOLDER: &str = "docs/testing/results";

/// The latest run of each suite, on any commit.
#[derive(Debug, Default)]
pub(super) struct Results(pub(super) BTreeMap<String, Record>);

/// Replaces the result of a suite, and returns the stored record.
pub(super) fn store(workspace: &Path, suite: &Suite, mut record: Record) -> Result<Record> {
    if let Some(previous) = Results::read(workspace)?.latest(&suite.name) {
        record.follow(previous);
    }
    let file = workspace.join(FOLDER).join(format!("{}.json", suite.name));
    files::write(&file, serde_json::to_string_pretty(&record)? + "\n")?;
    Ok(record)
}

// === impl Results ===

impl Results {
    pub(super) fn read(workspace: &Path) -> Result<Self> {
        let mut records = BTreeMap::new();
        for entry in fs::read_dir(workspace.join(FOLDER)).into_iter().flatten() {
            let file = entry?.path();
            let record = serde_json::from_slice(&files::read(&file)?);
            let record = record.with_context(|| format!("failed to parse {}", file.display()))?;
            let suite = file.file_stem().unwrap_or_default().to_string_lossy();
            records.insert(suite.into_owned(), record);
        }
        Ok(Self(records))
    }

    pub(super) fn latest(&self, suite: &str) -> Option<&Record> {
        self.0.get(suite)
    }

    pub(super) fn has_passed_on(&self, suite: &Suite, commit: &str) -> bool {
        let latest = self.latest(&suite.name);
        latest.is_some_and(|record| record.has_passed && record.is_of(commit))
    }

    /// Returns the latest run of a suite, and the lines of a table that it has reported.
    pub(super) fn table(&self, suite: &str, name: &str) -> Option<(&Record, &[String])> {
        let record = self.latest(suite)?;
        Some((record, record.summary.tables.get(name)?))
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;
    use crate::qualify::record::Status;

    fn suite() -> Suite {
        Suite {
            name: "faults".to_owned(),
            ..Suite::default()
        }
    }

    fn run(workspace: &Path, commit: &str, problem: Option<&str>) -> Status {
        let mut record = Record {
            commit: commit.to_owned(),
            has_passed: problem.is_none(),
            ..Record::default()
        };
        record.summary.problems.extend(problem.map(str::to_owned));
        store(workspace, &suite(), record).unwrap().status()
    }

    #[rstest]
    #[case::repeated("a", "a", Status::Flaky)]
    #[case::fixed("a", "b", Status::Passed)]
    #[case::fixed_without_a_commit("a-dirty", "a-dirty", Status::Passed)]
    fn pass_after_a_failure(#[case] first: &str, #[case] later: &str, #[case] expected: Status) {
        let workspace = tempfile::tempdir().unwrap();
        assert_eq!(run(workspace.path(), first, Some("lost")), Status::Failed);
        assert_eq!(run(workspace.path(), later, None), expected);
        assert_eq!(run(workspace.path(), later, None), expected);
    }

    #[rstest]
    #[case::same_commit("a", None, "a", true)]
    #[case::failure("a", Some("lost"), "a", false)]
    #[case::later_commit("a", None, "b", false)]
    #[case::uncommitted_changes("a-dirty", None, "a-dirty", false)]
    fn only_a_pass_of_the_same_files_saves_a_run(
        #[case] tested: &str,
        #[case] problem: Option<&str>,
        #[case] current: &str,
        #[case] expected: bool,
    ) {
        let workspace = tempfile::tempdir().unwrap();
        run(workspace.path(), tested, problem);
        let results = Results::read(workspace.path()).unwrap();
        assert_eq!(results.has_passed_on(&suite(), current), expected);
    }

    #[test]
    fn suite_with_a_repeated_case_is_flaky() {
        let mut record = Record {
            has_passed: true,
            ..Record::default()
        };
        record.summary.flaky.push("case".to_owned());
        assert_eq!(record.status(), Status::Flaky);
    }
}
