//! Checks benchmark results against `limits.yaml`. Each limit applies to a ratio: Trilby's value
//! divided by Dapr's value.

use std::{fs, path::Path};

use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use trilby_test_process::summary;

use crate::figures::Row;

const FILE: &str = "e2e/bench/limits.yaml";

/// The allowed range for the ratio in one report row. The ratio is Trilby's value divided by Dapr's
/// value.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Limit {
    group: String,
    measure: String,
    min: Option<f64>,
    max: Option<f64>,
    /// The title of the row in the chart.
    pub(crate) label: Option<String>,
}

/// Reads the limits file in `workspace`.
pub(crate) fn read(workspace: &Path) -> Result<Vec<Limit>> {
    let text = fs::read_to_string(workspace.join(FILE));
    let text = text.with_context(|| format!("failed to read {FILE}"))?;
    serde_yaml::from_str(&text).with_context(|| format!("failed to parse {FILE}"))
}

/// Reports which limits the results meet. A missed limit is a figure, and not a failure. Fails if a
/// limit has no matching result.
pub(crate) fn report(limits: &[Limit], rows: &[Row]) -> Result<()> {
    let violations = limits.iter().filter_map(|limit| limit.violation(rows));
    let violations: Vec<_> = violations.collect();
    let total = limits.len();
    let met = total - violations.len();
    summary::outcome(format!("{met} of {total} goals are met."));
    for violation in violations {
        summary::outcome(format!("{violation}."));
    }
    ensure!(
        limits.iter().all(|limit| limit.row(rows).is_some()),
        "a goal in {FILE} has no measurement"
    );
    Ok(())
}

// === impl Limit ===

impl Limit {
    /// Returns the report row for this limit, or `None` if that row was not measured.
    pub(crate) fn row<'r>(&self, rows: &'r [Row]) -> Option<&'r Row> {
        rows.iter()
            .find(|row| row.service == self.group && row.measure == self.measure)
    }

    fn violation(&self, rows: &[Row]) -> Option<String> {
        let problem = match (self.row(rows).and_then(Row::ratio), self.min, self.max) {
            (None, ..) => "no ratio was measured".to_owned(),
            (Some(ratio), Some(min), _) if ratio < min => format!("{ratio:.2} is below {min}"),
            (Some(ratio), _, Some(max)) if ratio > max => format!("{ratio:.2} is above {max}"),
            _ => return None,
        };
        Some(format!("{}: {}: {problem}", self.group, self.measure))
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("measure: rate, min: 1.5", None)]
    #[case("measure: rate, min: 2.5", Some("2.00 is below 2.5"))]
    #[case("measure: rate, max: 1.5", Some("2.00 is above 1.5"))]
    #[case("measure: renamed, min: 1.5", Some("no ratio was measured"))]
    fn reports_the_limits_that_are_not_met(#[case] limit: &str, #[case] expected: Option<&str>) {
        let limit: Limit = serde_yaml::from_str(&format!("{{group: sentry, {limit}}}")).unwrap();
        let rows = [Row {
            service: "sentry",
            measure: "rate".into(),
            unit: "/s",
            trilby: 10.0,
            dapr: 5.0,
        }];
        let violation = limit.violation(&rows);
        let problem = violation
            .as_deref()
            .and_then(|line| line.rsplit(": ").next());
        assert_eq!(problem, expected);
    }

    #[test]
    fn each_committed_limit_has_a_bound() {
        let limits = read(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")).unwrap();
        assert!(
            limits
                .iter()
                .all(|limit| limit.min.is_some() || limit.max.is_some())
        );
    }
}
