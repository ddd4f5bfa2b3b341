//! Counts the finished runs of workflows and activities in the metrics of an app's sidecars.

use std::collections::BTreeMap;

use trilby_diagnostics::prometheus::series;

use crate::content::{Cell, Part, Table, Tone};
use crate::format::{MAX_NAME, truncate};
use crate::pages::runtime::pod_errors;
use crate::{PodResponse, View};

/// Maximum number of named rows. The runs of all further names are added up in one row.
const MAX_ROWS: usize = 500;
const OVERFLOW: &str = "all others";
/// Each metric, and its label that holds the name.
const METRICS: [(&str, &str); 2] = [
    ("dapr_runtime_workflow_execution_count", "workflow_name"),
    (
        "dapr_runtime_workflow_activity_execution_count",
        "activity_name",
    ),
];

pub(crate) fn runs(view: View<'_>, responses: &[PodResponse]) -> Vec<Part> {
    let rows = count(responses).into_iter().map(|(name, (runs, failed))| {
        let tone = if failed > 0 {
            Tone::Critical
        } else {
            Tone::Plain
        };
        vec![
            Cell::of(name),
            Cell::number(runs),
            Cell::number(failed).tone(tone),
        ]
    });
    let mut parts = pod_errors(view, responses);
    parts.push(Part::Table(Table::new(
        "Runs since the current pods started",
        &["Workflow or activity", "Runs", "Failed"],
        "No workflow runs recorded.",
        rows,
    )));
    parts
}

/// Returns the number of finished runs and of failed runs by name. A run with a recoverable error
/// has not finished.
fn count(responses: &[PodResponse]) -> BTreeMap<String, (i64, i64)> {
    let mut counts = BTreeMap::<String, (i64, i64)>::new();
    let texts = responses.iter().flat_map(|response| &response.text);
    for (text, (metric, label)) in texts.flat_map(|text| METRICS.map(|metric| (text, metric))) {
        for (labels, value) in series(text, metric) {
            let status = labels.get("status").copied().unwrap_or_default();
            if status == "recoverable" {
                continue;
            }
            let Some(name) = labels.get(label) else {
                continue;
            };
            let name = truncate(name, MAX_NAME);
            let fits = counts.len() < MAX_ROWS || counts.contains_key(&*name);
            let name = if fits { &name } else { OVERFLOW };
            let (runs, failed) = counts.entry(name.to_owned()).or_default();
            *runs = runs.saturating_add(value);
            *failed = failed.saturating_add(if status == "failed" { value } else { 0 });
        }
    }
    counts
}
