//! The details page of an app: the tab bar and the Summary tab.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use trilby_check_core::Finding;

use super::common::{findings_part, urgent};
use crate::app::{App, Name, Pod};
use crate::content::{Cell, Content, Part, Table, Tone};
use crate::health::Health;
use crate::{View, app, mask};

/// Path suffixes and labels of the tabs.
const TABS: [(&str, &str); 5] = [
    ("", "Summary"),
    ("/calls", "Calls"),
    ("/workflows", "Workflows"),
    ("/runtime", "Runtime"),
    ("/logs", "Logs"),
];

/// Builds an app's page from the app's title, the tab bar and the `parts` of one tab.
pub(crate) fn with_tabs(namespace: &str, id: &str, parts: Vec<Part>) -> Content {
    let mut content = Content::new(format!("{id} in {namespace}"), parts);
    let path = app::path(namespace, id);
    content.tabs = TABS
        .map(|(suffix, name)| (format!("{path}{suffix}"), name))
        .into();
    content
}

pub(crate) fn summary(view: View<'_>, name: Name<'_>, app: &App<'_>) -> Vec<Part> {
    let known = view.app(name);
    let (health, problem) = known.map_or((Health::NoPods, ""), |app| (app.health, &app.problem));
    let verdict = || Part::Verdict(health.tone(), problem.to_owned());
    let mut parts = Vec::from_iter((!problem.is_empty()).then(verdict));
    parts.push(numbers(view, app, health));
    parts.extend(app.workloads_to_restart().into_iter().map(|workload| {
        let text = format!(
            "The pods of {} {} still have sidecars. Its new pods use the shared instance. To \
             move now, run: {}",
            workload.kind,
            workload.name,
            workload.restart()
        );
        Part::Note(Tone::Muted, text)
    }));
    let findings = findings(view, name, app).into_iter();
    let (urgent, advice): (Vec<_>, Vec<_>) =
        findings.partition(|finding| Tone::of(finding.severity) < Tone::Plain);
    parts.extend(findings_part(view, urgent));
    parts.push(Part::Table(pods(view, &app.pods)));
    if has_instance(app) {
        parts.push(Part::Table(Table {
            caption: "Shared instance",
            empty_text: "The shared instance has no replicas.",
            ..pods(view, &app.replicas)
        }));
    }
    parts.extend(findings_part(view, advice).map(|advice| Part::Fold("Advice", vec![advice])));
    parts.push(Part::Table(settings(view, app)));
    parts
}

fn has_instance(app: &App<'_>) -> bool {
    app.bound_pods() > 0 || !app.replicas.is_empty()
}

/// Builds the row of key figures.
fn numbers(view: View<'_>, app: &App<'_>, health: Health) -> Part {
    let ready = |pods: &[Pod<'_>]| Cell::of(format!("{} of {}", app::ready(pods), pods.len()));
    let mut numbers = vec![("Health", health.cell()), ("Ready pods", ready(&app.pods))];
    if has_instance(app) {
        numbers.push(("Ready shared replicas", ready(&app.replicas)));
    }
    let roots_expire = Cell::time(app.roots_expire(), view.now());
    numbers.extend([
        ("Mode", Cell::of(app.modes())),
        ("Workload", Cell::of(app.workload_names())),
        ("Root CA expires", roots_expire),
    ]);
    Part::Summary(numbers)
}

/// Returns the app's findings, plus the critical and warning findings of the resources that the app
/// uses. A faulty resource is the usual cause of an app's problems.
fn findings<'a>(view: View<'a>, name: Name<'_>, app: &App<'a>) -> Vec<&'a Finding> {
    let used = view.resources().filter(|(key, resource)| {
        key.namespace == name.0 && app::uses(name.1, &app.configurations, resource)
    });
    let used: BTreeSet<_> = used.map(|(key, _)| key).collect();
    let resource_findings = urgent(view).filter(|finding| used.contains(&finding.object));
    let mut all: Vec<_> = app
        .findings
        .iter()
        .copied()
        .chain(resource_findings)
        .collect();
    all.sort_by_key(|finding| (Reverse(finding.severity), finding.reason));
    all
}

/// Builds a table of the given pods, with the state of each container in its own row.
pub(super) fn pods(view: View<'_>, pods: &[Pod<'_>]) -> Table {
    let rows = pods.iter().flat_map(|(key, pod)| {
        let containers = pod.containers.iter();
        containers.map(|container| {
            let (state, tone) = match (container.is_ready, container.has_terminated) {
                (true, _) => ("Ready", Tone::Good),
                (_, true) => ("Terminated", Tone::Muted),
                _ => ("Not ready", Tone::Warning),
            };
            let failure = container.last_failure.as_ref();
            let cause = container.start_failure.as_deref();
            let cause = cause.or(failure.map(|failure| &*failure.cause));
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
        "No pods found.",
        rows,
    )
}

/// Builds a table that shows the app's effective annotations and the origin of each annotation.
fn settings(view: View<'_>, app: &App<'_>) -> Table {
    let owners = app.serving_pods().iter().map(|(_, pod)| &pod.owner);
    let workloads: BTreeSet<_> = app.workloads.iter().copied().chain(owners).collect();
    let workloads = workloads.into_iter();
    let settings: BTreeSet<_> = workloads.flat_map(|key| view.settings(key)).collect();
    let rows = settings.into_iter().map(|(name, value, source)| {
        let value = mask::text(&name, &value);
        vec![Cell::code(&name), Cell::of(source), Cell::code(value)]
    });
    Table::new(
        "Settings",
        &["Annotation", "Set by", "Value"],
        "No annotations are set. The app uses Dapr's default settings.",
        rows,
    )
}
