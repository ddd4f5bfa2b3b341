//! The Jobs page: the delivery status of jobs, reminders and workflow steps.

use std::collections::BTreeMap;

use jiff::Timestamp;
use trilby_diagnostics::prometheus::series;

use super::job_list;
use super::job_terms::{STATES, target};
use super::runtime::pod_errors;
use crate::content::{Cell, Content, Part, Table, Tone};
use crate::listing::listing;
use crate::{Permission, PodResponse, Query, View};

const COLUMNS: &[&str] = &[
    "App or actor type",
    "Namespace",
    "Kind",
    "Scheduled",
    "Running",
    "Retrying",
    "Overdue",
    "Undeliverable",
    "Next due",
];
const LEGEND: &str = "Running jobs wait for a concurrency limit or for the app to finish them. \
     Overdue jobs have been due for more than a minute and the app has not acknowledged them. \
     Undeliverable jobs are due, but no sidecar that can receive them is connected. Select \
     a row to list its jobs by name.";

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

impl Counts {
    fn has_late_jobs(&self) -> bool {
        let mut states = self.jobs.into_iter().zip(STATES);
        states.any(|(jobs, (.., tone))| jobs > 0 && tone != Tone::Plain)
    }
}

pub(crate) fn jobs(view: View<'_>, query: &Query, responses: &[PodResponse]) -> Content {
    let mut counts = Vec::from_iter(count(responses));
    counts.retain(|((namespace, ..), _)| view.allows(Permission::Pods, namespace));
    counts.sort_by_key(|(_, counts)| !counts.has_late_jobs());
    let rows = counts
        .iter()
        .map(|(target, counts)| row(view, *target, counts));
    let mut errors = scheduler_errors(view, responses);
    errors.extend(missing_leader(responses));
    let empty_text = if !counts.is_empty() {
        "No app or actor type matches. To search for a job by name, select its app first."
    } else if !errors.is_empty() {
        "Job status is unavailable because the scheduler could not be queried."
    } else if metrics(responses).any(|text| text.contains("trilby_scheduler_")) {
        "No jobs found."
    } else {
        "No jobs found. This page requires the Trilby scheduler, because Dapr's scheduler does \
         not report job metrics."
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

/// Returns a note if the replicas use PostgreSQL and none is the leader, which alone reports jobs.
fn missing_leader(responses: &[PodResponse]) -> Option<Part> {
    let gauges = metrics(responses).flat_map(|text| series(text, "trilby_scheduler_leader"));
    let is_leader = gauges.map(|(_, value)| value).max()?;
    let text = "The scheduler has no leader, so no jobs fire or are listed. The jobs remain in \
                PostgreSQL. If this lasts, run `trilby check` to see why the database is unavailable.";
    (is_leader == 0).then(|| Part::Note(Tone::Critical, text.to_owned()))
}

/// Returns the metrics of each replica that has responded.
fn metrics(responses: &[PodResponse]) -> impl Iterator<Item = &str> {
    responses
        .iter()
        .filter_map(|response| response.text.as_deref().ok())
}

fn count(responses: &[PodResponse]) -> BTreeMap<Target<'_>, Counts> {
    let all = |name| metrics(responses).flat_map(move |text| series(text, name));
    let mut counts = BTreeMap::<_, Counts>::new();
    for (labels, jobs) in all("trilby_scheduler_jobs") {
        let state = STATES
            .iter()
            .position(|(state, ..)| labels.get("state") == Some(state));
        let sum =
            &mut counts.entry(target_of(&labels)).or_default().jobs[state.unwrap_or_default()];
        *sum = sum.saturating_add(jobs);
    }
    for (labels, second) in all("trilby_scheduler_next_due_timestamp") {
        let due = &mut counts.entry(target_of(&labels)).or_default().due;
        *due = Timestamp::from_second(second).into_iter().chain(*due).min();
    }
    counts
}

fn target_of<'a>(labels: &BTreeMap<&str, &'a str>) -> Target<'a> {
    let label = |name| labels.get(name).copied().unwrap_or_default();
    let (name, kind) = target(label("target"), label("type") != "job");
    (label("job_namespace"), name, kind)
}

fn row(view: View<'_>, (namespace, name, kind): Target<'_>, counts: &Counts) -> Vec<Cell> {
    let jobs = counts.jobs.into_iter().zip(STATES);
    let jobs = jobs.map(|(jobs, (.., tone))| {
        Cell::number(jobs).tone(if jobs > 0 { tone } else { Tone::Plain })
    });
    let link = job_list::path(namespace, name, kind);
    [
        Cell::of(name).link(link),
        Cell::of(namespace),
        Cell::of(kind),
    ]
    .into_iter()
    .chain(jobs)
    .chain([Cell::time(counts.due, view.now())])
    .collect()
}
