//! The page that lists the jobs, reminders and workflow steps of a namespace by name.

use trilby_model::job_list::{JobList, JobSearch, ListedJob, PORT};

use super::job_terms::{STATES, WORKFLOW_STEPS, target};
use crate::app::segment;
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

/// The query parameters that filter the columns of the target and the kind.
const TARGET: &str = "appOrActorType";
const KIND: &str = "kind";

/// Returns the path of the list of one kind of jobs of an app or actor type.
pub(super) fn path(namespace: &str, target: &str, kind: &str) -> String {
    let mut query = form_urlencoded::Serializer::new(String::new());
    query.extend_pairs([(TARGET, target), (KIND, kind)]);
    format!("jobs/{}?{}", segment(namespace), query.finish())
}

/// Returns the text that a scheduler finds in the stored names of the selected jobs. These names are
/// `<app ID>||<name>` and `<actor type>||<actor ID>||<name>`. The page then applies the exact filters.
fn stored_text(namespace: &str, query: &Query) -> String {
    match (query.optional("q"), query.optional(TARGET), query.get(KIND)) {
        // A stored name cannot contain a slash.
        (Some(text), ..) => text.replace(" / ", "||"),
        (None, Some(app), WORKFLOW_STEPS) => format!("dapr.internal.{namespace}.{app}."),
        (None, Some(target), "") => target.to_owned(),
        (None, Some(target), _) => format!("{target}||"),
        (None, None, _) => String::new(),
    }
}

pub(crate) fn lookup(view: View<'_>, namespace: &str, query: &Query) -> Option<Lookup> {
    let pods = view.schedulers().flat_map(|service| view.pods_of(service));
    let ports = pods.map(|(key, _)| LoopbackPort {
        pod: Some((key.namespace.to_string(), key.name.to_string())),
        port: PORT,
    });
    let search = JobSearch {
        namespace: namespace.to_owned(),
        text: stored_text(namespace, query),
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
    let mut content = listing(
        &title,
        table,
        &["App or actor type", "Kind", "State"],
        query,
    );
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
