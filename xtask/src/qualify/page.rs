//! Renders the results as Markdown.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, ensure};

use super::{
    record::{Record, Status},
    regions,
    results::Results,
    suite::Suite,
};
use crate::docs::markdown_files;

/// The name and the title of each section of suites.
const SECTIONS: [(&str, &str); 3] = [
    ("core", "The core"),
    ("options", "Optional job stores and limits"),
    ("ecosystem", "Third-party integrations"),
];

/// Returns the new text of each page whose generated regions differ from the results.
pub(super) fn outdated(
    workspace: &Path,
    results: &Results,
    suites: &[Suite],
) -> Result<Vec<(PathBuf, String)>> {
    let mut outdated = Vec::new();
    for name in markdown_files(workspace)? {
        let file = workspace.join(&name);
        let text = fs::read_to_string(&file)?;
        let filled = regions::fill(&text, |region| render(region, results, suites));
        let filled = filled.with_context(|| format!("failed to update {}", name.display()))?;
        if filled != text {
            outdated.push((file, filled));
        }
    }
    Ok(outdated)
}

/// Returns the content of a region. Its name is one of these:
///
/// - `totals`, `causes`, `runs` or `build`, for the parts of the overview page.
/// - `section SECTION`, for the rows of the suites in that section.
/// - `SUITE/TABLE`, for a table that the suite has reported.
fn render(region: &str, results: &Results, suites: &[Suite]) -> Result<String> {
    if let Some(name) = region.strip_prefix("section ") {
        return section(name, results, suites);
    }
    match region {
        "totals" => Ok(totals(results, suites)),
        "causes" => Ok(causes(results, suites)),
        "runs" => Ok(runs(results, suites)),
        "build" => Ok(build(results, suites)),
        _ => reported_table(region, results, suites),
    }
}

fn totals(results: &Results, suites: &[Suite]) -> String {
    let statuses = [
        Status::Passed,
        Status::Flaky,
        Status::Failed,
        Status::NotRun,
    ];
    let rows = SECTIONS.map(|(section, title)| {
        let counts = statuses.map(|status| {
            let is_counted =
                |suite: &&Suite| suite.section == section && results.status(suite) == status;
            suites.iter().filter(is_counted).count().to_string()
        });
        format!("| {title} | {} |\n", counts.join(" | "))
    });
    format!(
        "| Test suites of {} | Passed | Flaky | Failed | Not run |\n|---|--:|--:|--:|--:|\n{}",
        results.version,
        rows.concat()
    )
}

fn section(name: &str, results: &Results, suites: &[Suite]) -> Result<String> {
    let suites: Vec<_> = suites
        .iter()
        .filter(|suite| suite.section == name)
        .collect();
    ensure!(!suites.is_empty(), "no suite is in the section {name}");
    let rows = suites.into_iter().map(|suite| {
        let status = match results.status(suite) {
            status @ (Status::Passed | Status::NotRun) => status.to_string(),
            status => format!("[**{status}**](#failed-and-flaky-suites)"),
        };
        let record = results.current(suite);
        let figures = record.map(|record| record.summary.outcome.join(" "));
        let daprd = record.and_then(|record| record.daprd.clone());
        [
            format!("`{}`", suite.name),
            suite.description.clone(),
            daprd.unwrap_or_default(),
            status,
            figures.unwrap_or_default(),
        ]
    });
    let header = ["Suite", "What it tests", "daprd", "Result", "Figures"];
    Ok(table(header, rows))
}

fn causes(results: &Results, suites: &[Suite]) -> String {
    let row = |suite: &Suite| {
        let record = results.current(suite)?;
        let observed: Vec<_> = record.causes().map(String::as_str).collect();
        let cause = record.explanation.as_deref().unwrap_or("Not analyzed yet");
        let name = format!("`{}`", suite.name);
        (!observed.is_empty()).then(|| [name, observed.join("; "), cause.to_owned()])
    };
    let rows: Vec<_> = suites.iter().filter_map(row).collect();
    if rows.is_empty() {
        return "No suite is listed as failed or flaky for this build.".to_owned();
    }
    table(["Suite", "What failed", "Cause and effect"], rows)
}

fn runs(results: &Results, suites: &[Suite]) -> String {
    let rows = suites.iter().map(|suite| {
        let record = results.current(suite);
        let cell = |field: fn(&Record) -> String| record.map(field).unwrap_or_default();
        [
            format!("`{}`", suite.name),
            format!("`{}`", suite.command),
            cell(|record| record.date.clone()),
            cell(|record| record.minutes.to_string()),
        ]
    });
    let records = suites.iter().filter_map(|suite| results.current(suite));
    let minutes: u64 = records.map(|record| record.minutes).sum();
    let rows = table(
        ["Suite", "Arguments of `cargo xtask`", "Date", "Minutes"],
        rows,
    );
    let total = format!("{} h {} min", minutes / 60, minutes % 60);
    format!("{rows}\nThese runs took {total} in total.")
}

fn build(results: &Results, suites: &[Suite]) -> String {
    let records = suites.iter().filter_map(|suite| results.current(suite));
    let hosts: BTreeSet<_> = records
        .map(|record| format!("- {}\n", record.host))
        .collect();
    let hosts: String = hosts.into_iter().collect();
    let parts = results.build.iter().map(|(part, checksum)| {
        let checksum = checksum.trim_start_matches("sha256:");
        format!("{checksum}  {part}\n")
    });
    format!("{hosts}\n```text\n{}```", parts.collect::<String>())
}

fn reported_table(region: &str, results: &Results, suites: &[Suite]) -> Result<String> {
    let unknown = || format!("unknown region {region}");
    let (name, table) = region.split_once('/').with_context(unknown)?;
    let suite = suites.iter().find(|suite| suite.name == name);
    let suite = suite.with_context(unknown)?;
    let record = results.latest(suite);
    let Some(lines) = record.and_then(|record| record.summary.tables.get(table)) else {
        return Ok(format!(
            "The suite `{name}` has not reported these figures yet."
        ));
    };
    let note = match results.status(suite) {
        Status::NotRun if record.is_some_and(|record| !record.has_passed) => {
            "These figures are from an earlier build. The suite failed on that build.\n\n"
        }
        Status::NotRun => "These figures are from an earlier build.\n\n",
        _ => "",
    };
    Ok(format!("{note}{}", lines.join("\n")))
}

fn table<const N: usize>(header: [&str; N], rows: impl IntoIterator<Item = [String; N]>) -> String {
    let row = |cells: [String; N]| {
        let cells = cells.map(|cell| cell.replace('|', "\\|"));
        format!("| {} |\n", cells.join(" | "))
    };
    let rows: String = rows.into_iter().map(row).collect();
    format!("| {} |\n|{}\n{rows}", header.join(" | "), "---|".repeat(N))
}

#[cfg(test)]
mod tests {
    use expect_test::expect_file;

    use super::*;
    use crate::qualify::suite;

    #[test]
    fn pages_with_results_are_up_to_date() {
        let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let results = Results::read(&workspace).unwrap();
        for (file, text) in outdated(&workspace, &results, &suite::all().unwrap()).unwrap() {
            expect_file![file].assert_eq(&text);
        }
    }

    /// A suite in another section would be missing from the page and from its totals.
    #[test]
    fn each_suite_is_in_a_known_section() {
        for suite in suite::all().unwrap() {
            let is_known = SECTIONS.iter().any(|(name, _)| *name == suite.section);
            assert!(is_known, "{}: {}", suite.name, suite.section);
        }
    }

    /// Returns one suite, and its failed run on a build whose only part is sentry.
    fn failed_run() -> (Results, [Suite; 1]) {
        let suite = Suite {
            name: "faults".to_owned(),
            section: "core".to_owned(),
            description: "Faults".to_owned(),
            ..Suite::default()
        };
        let mut results = Results::default();
        results.build.insert("sentry".into(), "first".into());
        let mut record = Record {
            daprd: Some("1.18.12".to_owned()),
            checksums: results.build.clone(),
            ..Record::default()
        };
        record.summary.outcome.push("3 faults.".into());
        record.summary.problems.push("lost app||job".into());
        record
            .summary
            .tables
            .insert("counts".into(), vec!["| 3 |".into()]);
        results.add(&suite, record);
        (results, [suite])
    }

    #[test]
    fn failed_suite_stays_on_the_page_with_its_cause() {
        let (results, suites) = failed_run();
        let region = |name| render(name, &results, &suites).unwrap();
        assert!(region("totals").contains("| The core | 0 | 0 | 1 | 0 |"));
        assert!(region("totals").contains("| Third-party integrations | 0 | 0 | 0 | 0 |"));
        assert!(region("section core").contains("| Faults | 1.18.12 | [**Failed**]"));
        assert!(region("causes").contains(r"| `faults` | lost app\|\|job | Not analyzed yet |"));
        assert_eq!(region("faults/counts"), "| 3 |");
    }

    #[test]
    fn result_of_an_earlier_build_does_not_count() {
        let (mut results, suites) = failed_run();
        results.build.insert("sentry".into(), "second".into());
        let region = |name| render(name, &results, &suites).unwrap();
        assert!(region("section core").ends_with("| Faults |  | Not run |  |\n"));
        assert!(region("faults/counts").starts_with("These figures are from an earlier build."));
        assert!(region("faults/counts").contains("The suite failed on that build."));
    }
}
