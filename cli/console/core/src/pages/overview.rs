//! The Overview page: a summary of the cluster's health.

use trilby_check_core::Finding;
use trilby_diagnostics::{Reason, Severity};
use trilby_model::Release;

use super::common::{findings_part, gaps, severity_counts, urgent};
use super::control_plane::services;
use super::traffic::{self, Scope};
use crate::app_index::AppSummary;
use crate::content::{Cell, Content, Part, Table, Tone};
use crate::health::Health;
use crate::{Query, View, app};

/// Maximum number of unhealthy apps that the page lists.
const MAX_PROBLEMS: usize = 5;
/// Maximum number of critical findings that are not folded away.
const MAX_FINDINGS: usize = 3;

pub(crate) fn overview(view: View<'_>, query: &Query) -> Content {
    let services = services(view);
    let mut parts = health(view, &services);
    let (traffic, notes) = traffic::traffic(view, Scope::default(), query, false);
    parts.push(traffic::started(&traffic));
    parts.extend(notes);
    parts.push(numbers(view));
    parts.extend(findings(view));
    parts.push(Part::Fold("Control plane", vec![Part::Table(services)]));
    let mut content = Content::new("Overview", parts);
    content.filter.extend(traffic::range_field(view, query));
    content
}

/// Returns the verdict on the apps and the control plane, and the worst of the unhealthy apps.
fn health(view: View<'_>, services: &Table) -> Vec<Part> {
    let mut unhealthy: Vec<_> = view
        .namespaced_apps()
        .filter(|(_, app)| app.health < Health::NoData)
        .collect();
    unhealthy.sort_by_key(|(_, app)| app.health);
    let mut parts = vec![verdict(view, &unhealthy)];
    for row in &services.rows {
        if let Some(state) = row.iter().find(|cell| cell.tone < Tone::Plain) {
            let name = &row[0].text;
            let word = state.text.to_lowercase();
            let text = format!("The control plane service {name} is {word}.");
            parts.push(Part::Verdict(state.tone, text));
        }
    }
    let rows = unhealthy.iter().take(MAX_PROBLEMS).map(|(namespace, app)| {
        vec![
            Cell::of(&app.id).link(app::path(namespace, &app.id)),
            app.health.cell(),
            Cell::of(namespace),
            Cell::of(&app.problem),
        ]
    });
    let table = Table::new(
        "Unhealthy apps",
        &["App", "Health", "Namespace", "Problem"],
        "",
        rows,
    );
    parts.extend((!unhealthy.is_empty()).then_some(Part::Table(table)));
    if unhealthy.len() > MAX_PROBLEMS {
        let label = format!("Show all {} unhealthy apps", unhealthy.len());
        parts.push(Part::Buttons(vec![Cell::of(label).link("apps".to_owned())]));
    }
    parts
}

/// Returns the verdict on the apps. `unhealthy` must start with the worst app.
fn verdict(view: View<'_>, unhealthy: &[(&str, &AppSummary)]) -> Part {
    let running = view
        .apps()
        .filter(|app| app.health != Health::NoPods)
        .count();
    let unknown = view
        .apps()
        .filter(|app| app.health == Health::NoData)
        .count();
    match unhealthy {
        [] if running == 0 && !view.gaps().is_empty() => {
            let text = "Some objects could not be read, and no running app was found. If you have \
                access to only one namespace, start the console with --namespace.";
            Part::Verdict(Tone::Warning, text.to_owned())
        }
        [] if running == 0 => Part::Verdict(Tone::Muted, "No apps are running.".to_owned()),
        [] if unknown > 0 => {
            let text = format!(
                "All pods are ready, but the calls of {unknown} of {running} apps are unknown."
            );
            Part::Verdict(Tone::Muted, text)
        }
        [] => Part::Verdict(Tone::Good, "All running apps are healthy.".to_owned()),
        [(_, app)] => Part::Verdict(app.health.tone(), app.problem.clone()),
        [(_, worst), ..] => {
            let text = format!(
                "{} of {running} running apps are unhealthy.",
                unhealthy.len()
            );
            Part::Verdict(worst.health.tone(), text)
        }
    }
}

/// Returns the number of findings, the worst findings, and a fold with the others.
fn findings(view: View<'_>) -> Vec<Part> {
    let urgent: Vec<&Finding> = urgent(view).collect();
    let (tone, text) = match urgent.first() {
        Some(worst) => (
            Tone::of(worst.severity),
            format!("Findings: {}", severity_counts(&urgent)),
        ),
        None if view.is_complete() => (
            Tone::Good,
            "No issues found in the configuration.".to_owned(),
        ),
        None => (
            Tone::Muted,
            "No findings in the available data. The results may be incomplete.".to_owned(),
        ),
    };
    let critical = urgent
        .iter()
        .filter(|finding| finding.severity == Severity::Critical);
    let (worst, others) = urgent.split_at(critical.count().min(MAX_FINDINGS));
    let mut parts = vec![Part::Note(tone, text)];
    parts.extend(gaps(view));
    parts.extend(findings_part(view, worst.iter().copied()));
    let others = findings_part(view, others.iter().copied());
    parts.extend(others.map(|others| Part::Fold("More findings", vec![others])));
    parts
}

/// Builds the row of key figures for the cluster.
fn numbers(view: View<'_>) -> Part {
    let outdated = view
        .findings()
        .filter(|finding| finding.reason == Reason::SidecarOutdated);
    let outdated = if view.knows_injected_version() {
        Cell::number(outdated.count())
    } else {
        Cell::of("unknown")
    };
    let trust = view
        .roots()
        .filter_map(|(_, roots)| roots.not_after())
        .max();
    // A user who cannot see the control plane can still see the roots in the apps' pods.
    let trust = trust.or_else(|| view.apps().filter_map(|app| app.roots_expire).min());
    let [kubernetes, control_plane] = view
        .versions()
        .map(|version| Cell::of(version.unwrap_or("unknown")));
    let sidecars = view.apps().flat_map(|app| &app.releases).max();
    let link = |path: &str| Some(path.to_owned());
    Part::Summary(vec![
        ("Apps", Cell::number(view.apps().count()).link(link("apps"))),
        (
            "Newest sidecar",
            Cell::of(sidecars.map_or_else(|| "none".to_owned(), Release::to_string)),
        ),
        ("Outdated workloads", outdated.link(link("upgrade"))),
        (
            "Root CA expires",
            Cell::time(trust, view.now()).link(link("trust")),
        ),
        ("Control plane", control_plane.link(link("control-plane"))),
        ("Kubernetes", kubernetes),
    ])
}
