//! Renders the results as Markdown.

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};

use super::{
    highlights,
    record::{Record, Status},
    regions,
    results::Results,
    suite::{Suite, Tier},
};
use crate::docs::markdown_files;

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
/// - `blocking` or `informing`, for the rows of the suites in that tier.
/// - `causes`, for what has failed.
/// - `highlights NAME`, for the figures that `highlights.yaml` selects.
/// - `SUITE/TABLE`, for a table that the suite has reported.
fn render(region: &str, results: &Results, suites: &[Suite]) -> Result<String> {
    if let Some(name) = region.strip_prefix("highlights ") {
        let rows = highlights::rows(name, results)?;
        return Ok(table(["Measure", "Trilby", "Dapr"], rows));
    }
    match region {
        "blocking" => Ok(tier(Tier::Blocking, results, suites)),
        "informing" => Ok(tier(Tier::Informing, results, suites)),
        "causes" => Ok(causes(results, suites)),
        _ => reported_table(region, results),
    }
}

fn tier(tier: Tier, results: &Results, suites: &[Suite]) -> String {
    let suites = suites.iter().filter(|suite| suite.tier == tier);
    let rows = suites.map(|suite| {
        let record = results.latest(&suite.name);
        [
            format!("`{}`", suite.name),
            suite.description.clone(),
            record.map_or_else(|| "No recorded run".to_owned(), result),
            record.map_or_default(run),
        ]
    });
    table(["Suite", "What it tests", "Result", "Last run"], rows)
}

fn result(record: &Record) -> String {
    let figures = record.summary.outcome.join(" ");
    match record.status() {
        Status::Passed => format!("**Passed.** {figures}"),
        status => format!("[**{status}.**](#failed-and-flaky-suites) {figures}"),
    }
}

fn run(record: &Record) -> String {
    let Record {
        date,
        commit,
        minutes,
        ..
    } = record;
    format!("`{date}` at `{commit}`, {minutes} min")
}

fn causes(results: &Results, suites: &[Suite]) -> String {
    let row = |suite: &Suite| {
        let record = results.latest(&suite.name)?;
        let observed: Vec<_> = record.causes().map(String::as_str).collect();
        let cells = [format!("`{}`", suite.name), observed.join("; ")];
        (record.status() != Status::Passed).then_some(cells)
    };
    let rows: Vec<_> = suites.iter().filter_map(row).collect();
    if rows.is_empty() {
        return "Each suite has passed in its last run.".to_owned();
    }
    table(["Suite", "What failed"], rows)
}

fn reported_table(region: &str, results: &Results) -> Result<String> {
    let parts = region.split_once('/');
    let (suite, name) = parts.with_context(|| format!("unknown region {region}"))?;
    let Some((record, lines)) = results.table(suite, name) else {
        return Ok(format!(
            "The last run of `{suite}` did not report these figures."
        ));
    };
    let Record {
        date, commit, host, ..
    } = record;
    let lines = lines.join("\n");
    Ok(format!(
        "{lines}\n\nMeasured on {date} at commit `{commit}`, on {host}."
    ))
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

    #[test]
    fn failed_suite_stays_on_the_page_with_its_commit_and_cause() {
        let suite = Suite {
            name: "faults".to_owned(),
            tier: Tier::Blocking,
            ..Suite::default()
        };
        let mut record = Record {
            commit: "8a71fd92".to_owned(),
            ..Record::default()
        };
        record.summary.problems.push("lost app||job".into());
        let results = Results([(suite.name.clone(), record)].into());
        let suites = [suite];
        let region = |name| render(name, &results, &suites).unwrap();
        assert!(region("blocking").contains("**Failed.**"));
        assert!(region("blocking").contains("`8a71fd92`"));
        assert!(!region("informing").contains("faults"));
        assert!(region("causes").contains(r"| `faults` | lost app\|\|job |"));
    }
}
