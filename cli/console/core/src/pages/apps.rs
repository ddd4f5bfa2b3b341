//! The Apps page: all apps and their health.

use crate::app::App;
use crate::content::{Cell, Content, Table, Tone};
use crate::health::Health;
use crate::listing::listing_of;
use crate::{Query, View, app};

const COLUMNS: &[&str] = &[
    "App",
    "Namespace",
    "Health",
    "Findings",
    "Ready pods",
    "Workload",
    "Sidecar",
    "Root CA expires",
];

/// Builds the Apps page. By default, the least healthy apps are listed first.
pub(crate) fn apps(view: View<'_>, query: &Query) -> Content {
    let mut apps: Vec<_> = view.apps().collect();
    apps.sort_by_key(|app| app.health);
    let table = Table::new(
        "Apps",
        COLUMNS,
        "No apps found. To enable Dapr for a workload, add the dapr.io/enabled annotation to its \
         pod template.",
        [],
    );
    let rows = apps.iter().map(|app| &*app.row).collect();
    listing_of(
        "Apps",
        table,
        rows,
        &["Namespace", "Health", "Sidecar"],
        query,
    )
}

pub(crate) fn row(
    view: View<'_>,
    (namespace, id): app::Name<'_>,
    app: &App<'_>,
    health: Health,
) -> Vec<Cell> {
    let releases: Vec<String> = app.releases().iter().map(ToString::to_string).collect();
    vec![
        Cell::of(id).link(app::path(namespace, id)),
        Cell::of(namespace),
        health.cell(),
        findings(app),
        Cell::of(format!("{}/{}", app.ready(), app.pods.len())),
        Cell::of(app.workload_names()),
        Cell::of(releases.join(", ")),
        Cell::time(app.roots_expire(), view.now()),
    ]
}

/// Returns a cell that summarizes the app's findings. The cell shows the reason of the most severe
/// finding and the number of other reasons. Findings with the severity "advice" are omitted.
fn findings(app: &App<'_>) -> Cell {
    let urgent = app
        .findings
        .iter()
        .filter(|finding| Tone::of(finding.severity) < Tone::Plain);
    let mut names: Vec<&str> = urgent.map(|finding| finding.reason.name()).collect();
    names.dedup();
    let worst = app.findings.first();
    let tone = worst
        .map(|finding| Tone::of(finding.severity))
        .unwrap_or_default();
    match *names {
        [] if app.has_faulty_resource => Cell::of("Uses a faulty resource").tone(Tone::Warning),
        [] => Cell::default(),
        [name] => Cell::of(name).tone(tone),
        [name, ..] => Cell::of(format!("{name} +{}", names.len() - 1)).tone(tone),
    }
}
