//! The committed results in `docs/testing/results`.

use std::{collections::BTreeMap, fs, path::Path};

use anyhow::{Context, Result};
use serde::{Serialize, de::DeserializeOwned};
use trilby_packaging::files;

use super::{
    checksums::Checksums,
    record::{Record, Status},
    suite::Suite,
};

const FOLDER: &str = "docs/testing/results";
/// The names of the two files that describe the build. Each other file has the name of its suite.
const VERSION: &str = "version";
const BUILD: &str = "build";

/// A build, and the latest run of each suite. A run may have used an earlier build.
#[derive(Debug, Default)]
pub(super) struct Results {
    /// The release number of the build.
    pub(super) version: String,
    pub(super) build: Checksums,
    records: BTreeMap<String, Record>,
}

// === impl Results ===

impl Results {
    pub(super) fn read(workspace: &Path) -> Result<Self> {
        let mut results = Self::default();
        for entry in fs::read_dir(workspace.join(FOLDER)).into_iter().flatten() {
            let file = entry?.path();
            match &*file.file_stem().unwrap_or_default().to_string_lossy() {
                VERSION => results.version = read_json(&file)?,
                BUILD => results.build = read_json(&file)?,
                suite => drop(results.records.insert(suite.into(), read_json(&file)?)),
            }
        }
        Ok(results)
    }

    /// Adds a run, and writes the files. Reads them first, because a maintainer may have explained a
    /// failure while the suite was running.
    pub(super) fn store(&mut self, workspace: &Path, suite: &Suite, record: Record) -> Result<()> {
        self.records = Self::read(workspace)?.records;
        self.add(suite, record);
        self.write(workspace)
    }

    fn write(&self, workspace: &Path) -> Result<()> {
        let file = |name: &str| workspace.join(FOLDER).join(format!("{name}.json"));
        write_json(&file(VERSION), &self.version)?;
        write_json(&file(BUILD), &self.build)?;
        for (suite, record) in &self.records {
            write_json(&file(suite), record)?;
        }
        Ok(())
    }

    pub(super) fn add(&mut self, suite: &Suite, mut record: Record) {
        if let Some(previous) = self.latest(suite) {
            record.follow(previous);
        }
        self.records.insert(suite.name.clone(), record);
    }

    /// Returns the latest run of a suite on any build.
    pub(super) fn latest(&self, suite: &Suite) -> Option<&Record> {
        self.records.get(&suite.name)
    }

    /// Returns the latest run of a suite, if it used the same programs and charts as the build has.
    pub(super) fn current(&self, suite: &Suite) -> Option<&Record> {
        let used = suite.checksums(&self.build);
        self.latest(suite).filter(|record| record.checksums == used)
    }

    pub(super) fn status(&self, suite: &Suite) -> Status {
        self.current(suite).map_or(Status::NotRun, Record::status)
    }

    /// Returns true if a suite has not run on the build, or if its code has changed since a run
    /// that did not pass. `tests` is the current checksum of that code.
    pub(super) fn is_due(&self, suite: &Suite, tests: &str) -> bool {
        self.current(suite)
            .is_none_or(|record| record.status() != Status::Passed && record.tests != tests)
    }
}

fn read_json<T: DeserializeOwned>(file: &Path) -> Result<T> {
    let parsed = serde_json::from_slice(&files::read(file)?);
    parsed.with_context(|| format!("failed to parse {}", file.display()))
}

fn write_json(file: &Path, value: &impl Serialize) -> Result<()> {
    files::write(file, serde_json::to_string_pretty(value)? + "\n")
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;
    use crate::qualify::suite;

    fn workspace() -> PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
    }

    fn suite() -> Suite {
        Suite {
            uses: vec!["sentry".to_owned()],
            ..Suite::default()
        }
    }

    fn results() -> Results {
        let parts = ["sentry", "operator"].map(|part| (part.to_owned(), "first".to_owned()));
        Results {
            build: parts.into(),
            ..Results::default()
        }
    }

    /// Records a run with the version `tests` of the suite's code, and returns the status.
    fn run(results: &mut Results, tests: &str, problem: Option<&str>) -> Status {
        let mut record = Record {
            has_passed: problem.is_none(),
            checksums: suite().checksums(&results.build),
            tests: tests.to_owned(),
            ..Record::default()
        };
        record.summary.problems.extend(problem.map(str::to_owned));
        results.add(&suite(), record);
        results.status(&suite())
    }

    fn change(results: &mut Results, part: &str) {
        results.build.insert(part.to_owned(), "second".to_owned());
    }

    #[test]
    fn only_a_part_that_the_suite_uses_invalidates_its_result() {
        let mut results = results();
        assert!(results.is_due(&suite(), "v1"));
        assert_eq!(run(&mut results, "v1", None), Status::Passed);
        change(&mut results, "operator");
        assert!(!results.is_due(&suite(), "v2"));
        change(&mut results, "sentry");
        assert_eq!(results.status(&suite()), Status::NotRun);
        assert!(results.is_due(&suite(), "v1"));
    }

    #[test]
    fn suite_that_passes_only_when_repeated_stays_flaky() {
        let mut results = results();
        assert_eq!(run(&mut results, "v1", Some("lost")), Status::Failed);
        assert!(!results.is_due(&suite(), "v1"));
        assert_eq!(run(&mut results, "v1", None), Status::Flaky);
        assert_eq!(run(&mut results, "v1", None), Status::Flaky);
        let record = results.current(&suite()).unwrap();
        assert_eq!(record.earlier_failures, ["lost"]);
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

    #[test]
    fn suite_passes_after_a_fix_of_the_product() {
        let mut results = results();
        run(&mut results, "v1", Some("lost"));
        change(&mut results, "sentry");
        assert_eq!(run(&mut results, "v1", None), Status::Passed);
    }

    #[test]
    fn suite_passes_after_a_fix_of_its_own_code() {
        let mut results = results();
        run(&mut results, "v1", Some("lost"));
        assert!(results.is_due(&suite(), "v2"));
        assert_eq!(run(&mut results, "v2", None), Status::Passed);
    }

    #[test]
    fn explanation_that_is_written_during_another_suite_is_kept() {
        let folder = tempfile::tempdir().unwrap();
        let workspace = folder.path();
        let suites = suite::all().unwrap();
        let mut running = results();
        let mut finish = |suite| running.store(workspace, suite, Record::default()).unwrap();
        finish(&suites[0]);

        let mut edited = Results::read(workspace).unwrap();
        let record = edited.records.get_mut(&suites[0].name).unwrap();
        record.explanation = Some("cause".to_owned());
        edited.write(workspace).unwrap();
        finish(&suites[1]);

        let stored = Results::read(workspace).unwrap();
        let record = stored.latest(&suites[0]).unwrap();
        assert_eq!(record.explanation.as_deref(), Some("cause"));
    }

    /// A mistyped name would keep a result valid after the program or the suite has changed.
    #[test]
    fn suites_name_existing_parts_and_directories() {
        let build = Results::read(&workspace()).unwrap().build;
        for suite in suite::all().unwrap() {
            for part in &suite.uses {
                assert!(build.contains_key(part), "{}: {part}", suite.name);
            }
            for path in suite.tests.iter().filter(|path| !path.starts_with(':')) {
                assert!(workspace().join(path).exists(), "{}: {path}", suite.name);
            }
        }
    }
}
