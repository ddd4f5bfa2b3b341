//! Are jobs, reminders and workflows delivered in time?

use std::collections::BTreeMap;

use jiff::Timestamp;
use trilby_diagnostics::prometheus::series;

use super::runtime::pod_errors;
use crate::content::{Cell, Content, Part, Table, Tone};
use crate::listing::listing;
use crate::{Permission, PodResponse, Query, View};

const COLUMNS: &[&str] = &[
    "App or actor type",
    "Namespace",
    "Kind",
    "Scheduled",
    "Retrying",
    "Overdue",
    "Undeliverable",
    "Next due",
];
/// The label `state` of the scheduler's metric, in the order of the columns.
const STATES: [(&str, Tone); 4] = [
    ("scheduled", Tone::Plain),
    ("retrying", Tone::Warning),
    ("overdue", Tone::Critical),
    ("undeliverable", Tone::Critical),
];
const LEGEND: &str = "Overdue: due for more than a minute, and not acknowledged by the app. \
    Undeliverable: due, and no sidecar that takes it is connected. dapr scheduler list -k names each job.";

/// Namespace, app ID or actor type, and the kind of its jobs.
type Target<'a> = (&'a str, &'a str, &'static str);

/// Of all replicas together.
#[derive(Default)]
struct Counts {
    jobs: [i64; STATES.len()],
    due: Option<Timestamp>,
}

pub(crate) fn jobs(view: View<'_>, query: &Query, answers: &[PodResponse]) -> Content {
    let mut counts = Vec::from_iter(count(answers));
    counts.retain(|((namespace, ..), _)| view.allows(Permission::Pods, namespace));
    counts.sort_by_key(|(_, it)| it.jobs[1..].iter().all(|late| *late == 0));
    let rows = counts.iter().map(|(target, it)| row(view, *target, it));
    let errors = unanswered(view, answers);
    let none = if errors.is_empty() {
        "No jobs are reported. Only this project's scheduler reports them, not Dapr's."
    } else {
        "Unknown: the scheduler could not be asked."
    };
    let table = Table::new("Jobs", COLUMNS, none, rows);
    let mut content = listing("Jobs", table, &["Namespace", "Kind"], query);
    content.parts.splice(0..0, errors);
    content
        .parts
        .push(Part::Note(Tone::Muted, LEGEND.to_owned()));
    content
}

/// Not everybody may know the scheduler's pods.
fn unanswered(view: View<'_>, answers: &[PodResponse]) -> Vec<Part> {
    if view.is_cluster_wide() {
        return pod_errors(view, answers);
    }
    let is_partial = answers.is_empty() || answers.iter().any(|it| it.text.is_err());
    let text = "Jobs may be missing: not all replicas of the scheduler answered.";
    Vec::from_iter(is_partial.then(|| Part::Note(Tone::Warning, text.to_owned())))
}

fn count(answers: &[PodResponse]) -> BTreeMap<Target<'_>, Counts> {
    let texts = answers.iter().filter_map(|it| it.text.as_deref().ok());
    let all = |name| texts.clone().flat_map(move |text| series(text, name));
    let mut counts = BTreeMap::<_, Counts>::new();
    for (labels, jobs) in all("trilby_scheduler_jobs") {
        let state = STATES
            .iter()
            .position(|it| labels.get("state") == Some(&it.0));
        let sum = &mut counts.entry(target(&labels)).or_default().jobs[state.unwrap_or_default()];
        *sum = sum.saturating_add(jobs);
    }
    for (labels, second) in all("trilby_scheduler_next_due_timestamp") {
        let due = &mut counts.entry(target(&labels)).or_default().due;
        *due = Timestamp::from_second(second).into_iter().chain(*due).min();
    }
    counts
}

/// Workflows are actors of the types `dapr.internal.<namespace>.<app ID>.workflow` and `.activity`
/// (Dapr: `pkg/runtime/wfengine`).
fn target<'a>(labels: &BTreeMap<&str, &'a str>) -> Target<'a> {
    let label = |name| labels.get(name).copied().unwrap_or_default();
    let (namespace, name) = (label("job_namespace"), label("target"));
    let internal = name.strip_prefix("dapr.internal.");
    match internal.and_then(|it| it.split('.').nth(1)) {
        _ if label("type") == "job" => (namespace, name, "Jobs"),
        Some(app) => (namespace, app, "Workflow steps"),
        None => (namespace, name, "Reminders"),
    }
}

fn row(view: View<'_>, (namespace, name, kind): Target<'_>, counts: &Counts) -> Vec<Cell> {
    let jobs = counts.jobs.into_iter().zip(STATES);
    let jobs = jobs.map(|(jobs, (_, tone))| {
        Cell::number(jobs).tone(if jobs > 0 { tone } else { Tone::Plain })
    });
    let names = [name, namespace, kind].map(Cell::of).into_iter();
    names
        .chain(jobs)
        .chain([Cell::time(counts.due, view.now())])
        .collect()
}
