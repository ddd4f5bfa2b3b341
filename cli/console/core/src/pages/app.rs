//! What about this app?

use std::cmp::Reverse;
use std::collections::BTreeSet;

use trilby_check_core::{Finding, ObjectKey, Pod};

use super::{found, urgent};
use crate::app::{App, Name};
use crate::app_index::AppSummary;
use crate::content::{Cell, Content, Part, Table, Tone};
use crate::{View, app, mask};

/// Its pages.
const TABS: [(&str, &str); 4] = [
    ("", "Summary"),
    ("/runtime", "Runtime"),
    ("/calls", "Calls"),
    ("/logs", "Logs"),
];

/// One of the pages of an app, with links to the others.
pub(crate) fn with_tabs(namespace: &str, id: &str, parts: Vec<Part>) -> Content {
    let mut content = Content::new(format!("{id} in {namespace}"), parts);
    let path = app::path(namespace, id);
    content.tabs = TABS
        .map(|(end, name)| (format!("{path}{end}"), name))
        .into();
    content
}

pub(crate) fn summary(view: View<'_>, name: Name<'_>, app: &App<'_>) -> Vec<Part> {
    let (state, tone) = app.state();
    let numbers = vec![
        ("State", Cell::of(state).tone(tone)),
        (
            "Ready pods",
            Cell::of(format!("{} of {}", app.ready(), app.pods.len())),
        ),
        ("Workload", Cell::of(app.workload_names())),
        ("Roots expire", Cell::time(app.roots_expire(), view.now())),
    ];
    let mut parts = vec![Part::Summary(numbers)];
    parts.extend(found(view, findings(view, name, app)));
    parts.push(Part::Table(pods(view, &app.pods)));
    parts.push(Part::Table(settings(view, app)));
    parts
}

/// Its own, and those of the resources that it uses: they are the usual cause.
fn findings<'a>(view: View<'a>, name: Name<'_>, app: &App<'a>) -> Vec<&'a Finding> {
    let summary = AppSummary::of(view, name, app);
    let used = view
        .resources()
        .filter(|(key, it)| key.namespace == name.0 && summary.uses(it));
    let used: BTreeSet<_> = used.map(|it| it.0).collect();
    let theirs = urgent(view).filter(|it| used.contains(&it.object));
    let mut all: Vec<_> = app.findings.iter().copied().chain(theirs).collect();
    all.sort_by_key(|it| (Reverse(it.severity), it.reason));
    all
}

/// Pods of an app or of a service, and how each of them is.
pub(super) fn pods(view: View<'_>, pods: &[(&ObjectKey, &Pod)]) -> Table {
    let rows = pods.iter().flat_map(|(key, pod)| {
        let containers = pod.containers.iter();
        containers.map(|container| {
            let (state, tone) = match (container.is_ready, container.has_ended) {
                (true, _) => ("Ready", Tone::Good),
                (_, true) => ("Ended", Tone::Muted),
                _ => ("Not ready", Tone::Warning),
            };
            let failure = container.last_failure.as_ref();
            let cause = container.start_failure.as_deref();
            let cause = cause.or(failure.map(|it| &*it.cause));
            let cause = cause.or(pod.pending.as_deref());
            vec![
                Cell::of(&key.name),
                Cell::of(&container.name),
                Cell::of(state).tone(tone),
                Cell::number(container.restarts),
                Cell::time(container.running_since, view.now()),
                Cell::of(&pod.node),
                Cell::of(cause.unwrap_or_default()),
            ]
        })
    });
    Table::new(
        "Pods",
        &[
            "Pod",
            "Container",
            "State",
            "Restarts",
            "Started",
            "Node",
            "Last failure",
        ],
        "There are no pods.",
        rows,
    )
}

/// Annotations as they take effect.
fn settings(view: View<'_>, app: &App<'_>) -> Table {
    let workloads = app.workloads.iter();
    let settings: BTreeSet<_> = workloads.flat_map(|it| view.settings(it)).collect();
    let rows = settings.into_iter().map(|(name, value, source)| {
        let value = mask::text(&name, &value);
        vec![Cell::code(&name), Cell::of(source), Cell::code(value)]
    });
    Table::new(
        "Settings",
        &["Annotation", "Set by", "Value"],
        "No annotation says anything: all settings are Dapr's own.",
        rows,
    )
}
