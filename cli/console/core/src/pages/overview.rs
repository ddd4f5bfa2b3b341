//! The Overview page: a summary of the cluster's health.

use trilby_check_core::Finding;
use trilby_diagnostics::Reason;
use trilby_model::Release;

use super::control_plane::services;
use super::{findings_part, gaps, severity_counts, urgent};
use crate::View;
use crate::content::{Cell, Content, Part, Tone};

pub(crate) fn overview(view: View<'_>) -> Content {
    let urgent: Vec<_> = urgent(view).collect();
    let mut parts = state(view, &urgent);
    parts.push(numbers(view));
    parts.extend(gaps(view));
    parts.extend(findings_part(view, urgent));
    parts.push(Part::Table(services(view)));
    Content::new("Overview", parts)
}

fn state(view: View<'_>, urgent: &[&Finding]) -> Vec<Part> {
    let found = urgent
        .first()
        .map(|worst| Part::Note(Tone::of(worst.severity), severity_counts(urgent)));
    let notes: Vec<_> = found.into_iter().chain(not_ready(view)).collect();
    if !notes.is_empty() {
        notes
    } else if view.is_complete() {
        vec![Part::Note(Tone::Good, "No issues found.".to_owned())]
    } else {
        let text = "No findings in the available data. The results may be incomplete.";
        vec![Part::Note(Tone::Muted, text.to_owned())]
    }
}

/// Returns a warning about apps that have no ready pod, unless a critical finding already reports
/// the problem. The checks delay that finding to give the pods time to start.
fn not_ready(view: View<'_>) -> Option<Part> {
    let mut down = view.namespaces().flat_map(|(namespace, apps)| {
        let down = apps
            .iter()
            .filter(|app| app.ready_pods == 0 && app.state.1 == Tone::Warning);
        down.map(move |app| (namespace, &app.id))
    });
    let (namespace, id) = down.next()?;
    let text = match down.count() {
        0 => format!("App {namespace}/{id} has no ready pods."),
        more => format!("App {namespace}/{id} and {more} more have no ready pods."),
    };
    Some(Part::Note(Tone::Warning, text))
}

/// Builds the row of key figures for the cluster.
fn numbers(view: View<'_>) -> Part {
    let failing = view.apps().filter(|app| app.state.1 == Tone::Critical);
    let outdated = view
        .findings()
        .filter(|finding| finding.reason == Reason::SidecarOutdated);
    let trust = view
        .roots()
        .filter_map(|(_, roots)| roots.not_after())
        .max();
    let [kubernetes, control_plane] = view
        .versions()
        .map(|version| Cell::of(version.unwrap_or("unknown")));
    let sidecars = view.apps().flat_map(|app| &app.releases).max();
    let link = |path: &str| Some(path.to_owned());
    Part::Summary(vec![
        ("Apps", Cell::number(view.apps().count()).link(link("apps"))),
        (
            "Failing apps",
            Cell::number(failing.count()).link(link("apps?state=Critical")),
        ),
        (
            "Newest sidecar",
            Cell::of(sidecars.map_or_else(|| "none".to_owned(), Release::to_string)),
        ),
        (
            "Outdated workloads",
            Cell::number(outdated.count()).link(link("upgrade")),
        ),
        (
            "Root CA expires",
            Cell::time(trust, view.now()).link(link("trust")),
        ),
        ("Control plane", control_plane.link(link("control-plane"))),
        ("Kubernetes", kubernetes),
    ])
}
