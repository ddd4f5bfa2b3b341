//! The Jobs page: the delivery status of jobs, reminders and workflow steps.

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
/// Values of the `state` label of the `trilby_scheduler_jobs` metric, in column order.
const STATES: [(&str, Tone); 4] = [
    ("scheduled", Tone::Plain),
    ("retrying", Tone::Warning),
    ("overdue", Tone::Critical),
    ("undeliverable", Tone::Critical),
];
const LEGEND: &str = "Overdue jobs have been due for more than a minute and the app has not acknowledged them. \
     Undeliverable jobs are due, but no sidecar that can receive them is connected. To list \
     individual jobs, run: dapr scheduler list -k";

/// A job target, which consists of three values: the namespace, the app ID or actor type, and the
/// job kind.
type Target<'a> = (&'a str, &'a str, &'static str);

/// Statistics of one job target across all scheduler replicas: the number of jobs in each state,
/// and the next due time.
#[derive(Default)]
struct Counts {
    jobs: [i64; STATES.len()],
    due: Option<Timestamp>,
}

pub(crate) fn jobs(view: View<'_>, query: &Query, responses: &[PodResponse]) -> Content {
    let mut counts = Vec::from_iter(count(responses));
    counts.retain(|((namespace, ..), _)| view.allows(Permission::Pods, namespace));
    counts.sort_by_key(|(_, counts)| counts.jobs[1..].iter().all(|late| *late == 0));
    let rows = counts
        .iter()
        .map(|(target, counts)| row(view, *target, counts));
    let errors = scheduler_errors(view, responses);
    let empty_text = if errors.is_empty() {
        "No jobs found. This page requires the Trilby scheduler, because Dapr's scheduler does \
         not report job metrics."
    } else {
        "Job status is unavailable because the scheduler could not be queried."
    };
    let table = Table::new("Jobs", COLUMNS, empty_text, rows);
    let mut content = listing("Jobs", table, &["Namespace", "Kind"], query);
    content.parts.splice(0..0, errors);
    content
        .parts
        .push(Part::Note(Tone::Muted, LEGEND.to_owned()));
    content
}

/// Returns notes about scheduler replicas that did not respond. Only users with cluster-wide access
/// see the pod names and errors.
fn scheduler_errors(view: View<'_>, responses: &[PodResponse]) -> Vec<Part> {
    if view.is_cluster_wide() {
        return pod_errors(view, responses);
    }
    let is_partial =
        responses.is_empty() || responses.iter().any(|response| response.text.is_err());
    let text = "This list may be incomplete because not all scheduler replicas responded.";
    Vec::from_iter(is_partial.then(|| Part::Note(Tone::Warning, text.to_owned())))
}

fn count(responses: &[PodResponse]) -> BTreeMap<Target<'_>, Counts> {
    let texts = responses
        .iter()
        .filter_map(|response| response.text.as_deref().ok());
    let all = |name| texts.clone().flat_map(move |text| series(text, name));
    let mut counts = BTreeMap::<_, Counts>::new();
    for (labels, jobs) in all("trilby_scheduler_jobs") {
        let state = STATES
            .iter()
            .position(|(state, _)| labels.get("state") == Some(state));
        let sum = &mut counts.entry(target(&labels)).or_default().jobs[state.unwrap_or_default()];
        *sum = sum.saturating_add(jobs);
    }
    for (labels, second) in all("trilby_scheduler_next_due_timestamp") {
        let due = &mut counts.entry(target(&labels)).or_default().due;
        *due = Timestamp::from_second(second).into_iter().chain(*due).min();
    }
    counts
}

/// Derives the job target from metric labels. Workflow steps are reminders for the actor types
/// `dapr.internal.<namespace>.<app ID>.workflow` and `.activity` (Dapr: `pkg/runtime/wfengine`).
fn target<'a>(labels: &BTreeMap<&str, &'a str>) -> Target<'a> {
    let label = |name| labels.get(name).copied().unwrap_or_default();
    let (namespace, name) = (label("job_namespace"), label("target"));
    let internal = name.strip_prefix("dapr.internal.");
    match internal.and_then(|rest| rest.split('.').nth(1)) {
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
