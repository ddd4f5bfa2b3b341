//! The page that lists the jobs, reminders and workflow steps of a namespace by name.

use trilby_model::job_list::{JobList, JobSearch, ListedJob, PORT};

use super::jobs::{STATES, target};
use crate::content::{Cell, Content, Part, Table, Tone};
use crate::listing::listing;
use crate::{Found, Lookup, LoopbackAccess, LoopbackPort, Query, View};

const COLUMNS: &[&str] = &[
    "Name",
    "App or actor type",
    "Kind",
    "State",
    "Next due",
    "Failed attempts",
];

pub(crate) fn lookup(view: View<'_>, namespace: &str, query: &Query) -> Option<Lookup> {
    let pods = view.schedulers().flat_map(|service| view.pods_of(service));
    let ports = pods.map(|(key, _)| LoopbackPort {
        pod: Some((key.namespace.to_string(), key.name.to_string())),
        port: PORT,
    });
    let search = JobSearch {
        namespace: namespace.to_owned(),
        text: query.get("q").to_owned(),
    };
    let is_possible = view.features().loopback != LoopbackAccess::None;
    is_possible.then(|| Lookup::Jobs(ports.collect(), search.path()))
}

pub(crate) fn job_list(view: View<'_>, namespace: &str, query: &Query) -> Content {
    let title = format!("Jobs in {namespace}");
    let Some(Ok(Found::Jobs(replicas))) = view.found() else {
        let text = super::common::needs_own_credentials("jobs by name");
        return Content::new(title, vec![Part::Note(Tone::Muted, text)]);
    };
    let mut jobs: Vec<&ListedJob> = replicas
        .iter()
        .flatten()
        .flat_map(|list| &list.jobs)
        .collect();
    jobs.sort_by_key(|job| job.due);
    let rows = jobs.iter().map(|job| row(job));
    let table = Table::new("Jobs", COLUMNS, "No jobs found.", rows);
    let mut content = listing(&title, table, &["Kind", "State"], query);
    content.parts.splice(0..0, caveats(replicas));
    content
}

fn caveats(replicas: &[Result<JobList, String>]) -> impl Iterator<Item = Part> {
    let error = replicas.iter().find_map(|replica| replica.as_ref().err());
    let error = error.map(String::as_str);
    let error = error.or(replicas
        .is_empty()
        .then_some("no scheduler pod is visible; start the console without --namespace"));
    let error = error
        .map(|cause| format!("This list is incomplete. Failed to query a scheduler: {cause}."));
    let omitted = replicas.iter().flatten().map(|list| list.omitted);
    let omitted = omitted.fold(0, usize::saturating_add);
    let omitted = (omitted > 0).then(|| {
        format!("{omitted} jobs that are due later are not listed. Search by name to find them.")
    });
    let notes = error.into_iter().chain(omitted);
    notes.map(|text| Part::Note(Tone::Warning, text))
}

fn row(job: &ListedJob) -> Vec<Cell> {
    let (target, kind) = target(&job.target, job.is_reminder);
    let state = STATES.iter().find(|(name, ..)| *name == job.state);
    let (state, tone) = state.map_or((&*job.state, Tone::Plain), |(_, label, tone)| {
        (label, *tone)
    });
    vec![
        Cell::of(job.name.replace("||", " / ")),
        Cell::of(target),
        Cell::of(kind),
        Cell::of(state).tone(tone),
        Cell::of(format!("{:.0}", job.due)),
        Cell::number(job.attempts),
    ]
}
