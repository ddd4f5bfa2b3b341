//! Who talks to whom? Sidecars count it, without tracing.

use std::collections::{BTreeMap, BTreeSet};

use trilby_diagnostics::prometheus::{self, Sample};

use super::runtime::{MAX_NAME, pod_errors, truncate};
use crate::content::{Cell, Part, Table, Tone};
use crate::{PodResponse, View};

/// Stands for apps that the reader may not see.
const OTHERS: &str = "other apps";
/// Maximum number of named rows in a table. The row [`OVERFLOW`] sums up all further names.
const MAX_ROWS: usize = 500;
const OVERFLOW: &str = "all others";

/// How often, and how often in vain.
type Counts = (f64, f64);

pub(crate) fn calls(view: View<'_>, answers: &[PodResponse]) -> Vec<Part> {
    let mut parts = pod_errors(view, answers);
    let ids: BTreeSet<&str> = view.apps().map(|it| &*it.id).collect();
    if answers.iter().any(|it| it.text.is_ok()) {
        let to = peers(
            answers,
            ["req_sent", "res_recv"],
            ["dst_app_id", "src_app_id"],
            &ids,
        );
        let from = peers(
            answers,
            ["req_recv", "res_sent"],
            ["src_app_id", "dst_app_id"],
            &ids,
        );
        parts.extend([
            table(
                "Calls to",
                &["App", "Calls", "Failed"],
                to,
                "It called no app.",
            ),
            table(
                "Calls from",
                &["App", "Calls", "Failed"],
                from,
                "No app called it.",
            ),
            table(
                "Components",
                &["Component", "Operations", "Failed"],
                components(answers),
                "It used no component.",
            ),
            table(
                "Workflows",
                &["Workflow or activity", "Runs", "Failed"],
                workflows(answers),
                "It ran no workflow.",
            ),
            Part::Note(
                Tone::Muted,
                "Counted since the pods that run now started.".to_owned(),
            ),
        ]);
    }
    parts
}

/// Parses lazily, because a parsed sample takes many times the memory of its text.
fn samples(answers: &[PodResponse]) -> impl Iterator<Item = Sample<'_>> {
    let texts = answers
        .iter()
        .filter_map(|answer| answer.text.as_deref().ok());
    texts.flat_map(prometheus::samples)
}

/// Returns the counts of a name that a pod reported.
fn row<'a>(rows: &'a mut BTreeMap<String, Counts>, name: &str) -> &'a mut Counts {
    let name = truncate(name, MAX_NAME);
    let fits = rows.len() < MAX_ROWS || rows.contains_key(&*name);
    let name = if fits { name } else { OVERFLOW.into() };
    rows.entry(name.into_owned()).or_default()
}

/// Requests and answers of service invocation, by the app at the other end.
fn peers(
    answers: &[PodResponse],
    names: [&str; 2],
    labels: [&str; 2],
    ids: &BTreeSet<&str>,
) -> BTreeMap<String, Counts> {
    let [requests, responses] =
        names.map(|it| format!("dapr_runtime_service_invocation_{it}_total"));
    let mut peers = BTreeMap::<String, Counts>::new();
    for (name, has, value) in samples(answers) {
        let is_request = name == requests;
        // A status of gRPC, of which 0 is well, or of HTTP.
        let status = has.get("status").and_then(|it| it.parse::<u16>().ok());
        let has_failed = status.is_some_and(|it| (1..100).contains(&it) || it >= 400);
        let is_failure = name == responses && has_failed;
        if !(is_request || is_failure) {
            continue;
        }
        let label = labels[usize::from(!is_request)];
        // Some name the namespace too, as in `orders.shop`.
        let peer = has.get(label).and_then(|it| it.split('.').next());
        let peer = peer.filter(|it| ids.contains(it)).unwrap_or(OTHERS);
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

fn components(answers: &[PodResponse]) -> BTreeMap<String, Counts> {
    let mut components = BTreeMap::<String, Counts>::new();
    for (name, has, value) in samples(answers) {
        // The histograms count the same operations again.
        let is_count = name.starts_with("dapr_component_")
            && name.ends_with("_count")
            && !name.ends_with("_latencies_count");
        if let Some(component) = has.get("component").filter(|_| is_count) {
            let has_failed = has.get("success") == Some(&"false")
                || has.get("process_status").is_some_and(|it| *it != "success");
            let counts = row(&mut components, component);
            counts.0 += value;
            counts.1 += if has_failed { value } else { 0.0 };
        }
    }
    components
}

/// Runs that ended, by name. One that can be taken up again has not.
fn workflows(answers: &[PodResponse]) -> BTreeMap<String, Counts> {
    let kinds = [
        ("dapr_runtime_workflow_execution_count", "workflow_name"),
        (
            "dapr_runtime_workflow_activity_execution_count",
            "activity_name",
        ),
    ];
    let mut workflows = BTreeMap::<String, Counts>::new();
    for (name, has, value) in samples(answers) {
        let label = kinds.iter().find(|it| it.0 == name).map(|it| it.1);
        let status = has.get("status").copied().unwrap_or_default();
        if let Some(workflow) = label.and_then(|it| has.get(it))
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
    none: &'static str,
) -> Part {
    #[expect(clippy::cast_possible_truncation, reason = "no sidecar counts so far")]
    let rows = counts.into_iter().map(|(name, (all, failed))| {
        let tone = if failed > 0.0 {
            Tone::Critical
        } else {
            Tone::Plain
        };
        vec![
            Cell::of(name),
            Cell::number(all as i64),
            Cell::number(failed as i64).tone(tone),
        ]
    });
    Part::Table(Table::new(caption, columns, none, rows))
}
