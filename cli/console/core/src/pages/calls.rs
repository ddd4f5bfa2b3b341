//! The Calls tab of an app: call counts from sidecar metrics. Tracing is not required.

use std::collections::{BTreeMap, BTreeSet};

use trilby_diagnostics::prometheus::{self, Sample};

use super::runtime::{MAX_NAME, pod_errors, truncate};
use crate::content::{Cell, Part, Table, Tone};
use crate::{PodResponse, View};

/// Label of the row that combines all apps that the user cannot see.
const OTHERS: &str = "other apps";
/// Maximum number of named rows in a table. The counts of all further names are added up in the
/// [`OVERFLOW`] row.
const MAX_ROWS: usize = 500;
const OVERFLOW: &str = "all others";

/// The total count and the number of failures.
type Counts = (f64, f64);

pub(crate) fn calls(view: View<'_>, responses: &[PodResponse]) -> Vec<Part> {
    let mut parts = pod_errors(view, responses);
    let ids: BTreeSet<&str> = view.apps().map(|app| &*app.id).collect();
    if responses.iter().any(|response| response.text.is_ok()) {
        let to = peers(
            responses,
            ["req_sent", "res_recv"],
            ["dst_app_id", "src_app_id"],
            &ids,
        );
        let from = peers(
            responses,
            ["req_recv", "res_sent"],
            ["src_app_id", "dst_app_id"],
            &ids,
        );
        parts.extend([
            table(
                "Outbound calls",
                &["App", "Calls", "Failed"],
                to,
                "No outbound service invocations recorded.",
            ),
            table(
                "Inbound calls",
                &["App", "Calls", "Failed"],
                from,
                "No inbound service invocations recorded.",
            ),
            table(
                "Components",
                &["Component", "Operations", "Failed"],
                components(responses),
                "No component operations recorded.",
            ),
            table(
                "Workflows",
                &["Workflow or activity", "Runs", "Failed"],
                workflows(responses),
                "No workflow runs recorded.",
            ),
            Part::Note(
                Tone::Muted,
                "Counts are cumulative since the current pods started.".to_owned(),
            ),
        ]);
    }
    parts
}

/// Returns the metric samples of all responses. Parsing is lazy, because a parsed sample takes many
/// times the memory of its text.
fn samples(responses: &[PodResponse]) -> impl Iterator<Item = Sample<'_>> {
    let texts = responses
        .iter()
        .filter_map(|response| response.text.as_deref().ok());
    texts.flat_map(prometheus::samples)
}

/// Returns the counts in the row for `name`. The name comes from a pod's metrics. If the table is
/// full and has no row for `name`, returns the counts in the overflow row.
fn row<'a>(rows: &'a mut BTreeMap<String, Counts>, name: &str) -> &'a mut Counts {
    let name = truncate(name, MAX_NAME);
    let fits = rows.len() < MAX_ROWS || rows.contains_key(&*name);
    let name = if fits { name } else { OVERFLOW.into() };
    rows.entry(name.into_owned()).or_default()
}

/// Counts service invocation requests and failed responses per peer app. `names` selects the
/// metrics, and `labels` selects the metric labels that identify the peer. Both arrays have the
/// order `[request, response]`.
fn peers(
    responses: &[PodResponse],
    names: [&str; 2],
    labels: [&str; 2],
    ids: &BTreeSet<&str>,
) -> BTreeMap<String, Counts> {
    let [request_metric, response_metric] =
        names.map(|name| format!("dapr_runtime_service_invocation_{name}_total"));
    let mut peers = BTreeMap::<String, Counts>::new();
    for (name, sample_labels, value) in samples(responses) {
        let is_request = name == request_metric;
        // The status is a gRPC code, where 0 is success, or an HTTP status code.
        let status = sample_labels
            .get("status")
            .and_then(|status| status.parse::<u16>().ok());
        let has_failed = status.is_some_and(|code| (1..100).contains(&code) || code >= 400);
        let is_failure = name == response_metric && has_failed;
        if !(is_request || is_failure) {
            continue;
        }
        let label = labels[usize::from(!is_request)];
        // The label can include the namespace, as in `orders.shop`.
        let peer = sample_labels.get(label).and_then(|id| id.split('.').next());
        let peer = peer.filter(|id| ids.contains(id)).unwrap_or(OTHERS);
        let counts = peers.entry(peer.to_owned()).or_default();
        let count = if is_request {
            &mut counts.0
        } else {
            &mut counts.1
        };
        *count += value;
    }
    peers
}

fn components(responses: &[PodResponse]) -> BTreeMap<String, Counts> {
    let mut components = BTreeMap::<String, Counts>::new();
    for (name, labels, value) in samples(responses) {
        // Skip the latency histograms, which count the same operations again.
        let is_count = name.starts_with("dapr_component_")
            && name.ends_with("_count")
            && !name.ends_with("_latencies_count");
        if let Some(component) = labels.get("component").filter(|_| is_count) {
            let has_failed = labels.get("success") == Some(&"false")
                || labels
                    .get("process_status")
                    .is_some_and(|status| *status != "success");
            let counts = row(&mut components, component);
            counts.0 += value;
            counts.1 += if has_failed { value } else { 0.0 };
        }
    }
    components
}

/// Counts finished runs per workflow or activity name. A run with a recoverable error does not
/// count as finished.
fn workflows(responses: &[PodResponse]) -> BTreeMap<String, Counts> {
    let kinds = [
        ("dapr_runtime_workflow_execution_count", "workflow_name"),
        (
            "dapr_runtime_workflow_activity_execution_count",
            "activity_name",
        ),
    ];
    let mut workflows = BTreeMap::<String, Counts>::new();
    for (name, labels, value) in samples(responses) {
        let kind = kinds.iter().find(|(metric, _)| *metric == name);
        let label = kind.map(|(_, label)| *label);
        let status = labels.get("status").copied().unwrap_or_default();
        if let Some(workflow) = label.and_then(|label| labels.get(label))
            && status != "recoverable"
        {
            let counts = row(&mut workflows, workflow);
            counts.0 += value;
            counts.1 += if status == "failed" { value } else { 0.0 };
        }
    }
    workflows
}

fn table(
    caption: &'static str,
    columns: &'static [&'static str],
    counts: BTreeMap<String, Counts>,
    empty_text: &'static str,
) -> Part {
    #[expect(
        clippy::cast_possible_truncation,
        reason = "sidecar counters stay far below `i64::MAX`"
    )]
    let rows = counts.into_iter().map(|(name, (total, failed))| {
        let tone = if failed > 0.0 {
            Tone::Critical
        } else {
            Tone::Plain
        };
        vec![
            Cell::of(name),
            Cell::number(total as i64),
            Cell::number(failed as i64).tone(tone),
        ]
    });
    Part::Table(Table::new(caption, columns, empty_text, rows))
}
