//! Which apps are there, and how are they?

use crate::app::App;
use crate::content::{Cell, Content, Table, Tone};
use crate::listing::listing_of;
use crate::{Query, View, app};

const COLUMNS: &[&str] = &[
    "App",
    "Namespace",
    "State",
    "Findings",
    "Ready pods",
    "Workload",
    "Sidecar",
    "Roots expire",
];

/// The worst first, unless the query says otherwise.
pub(crate) fn apps(view: View<'_>, query: &Query) -> Content {
    let mut apps: Vec<_> = view.apps().collect();
    apps.sort_by_key(|app| app.state.1);
    let table = Table::new(
        "Apps",
        COLUMNS,
        "No app has a sidecar, or asks for one by the annotation dapr.io/enabled.",
        [],
    );
    let rows = apps.iter().map(|app| &*app.row).collect();
    listing_of(
        "Apps",
        table,
        rows,
        &["Namespace", "State", "Sidecar"],
        query,
    )
}

pub(crate) fn row(view: View<'_>, (namespace, id): app::Name<'_>, app: &App<'_>) -> Vec<Cell> {
    let (state, tone) = app.state();
    let releases: Vec<String> = app.releases().iter().map(ToString::to_string).collect();
    vec![
        Cell::of(id).link(app::path(namespace, id)),
        Cell::of(namespace),
        Cell::of(state).tone(tone),
        findings(app),
        Cell::of(format!("{}/{}", app.ready(), app.pods.len())),
        Cell::of(app.workload_names()),
        Cell::of(releases.join(", ")),
        Cell::time(app.roots_expire(), view.now()),
    ]
}

/// The worst by name, and how many others there are. Advice is no matter here.
fn findings(app: &App<'_>) -> Cell {
    let urgent = app
        .findings
        .iter()
        .filter(|it| Tone::of(it.severity) < Tone::Plain);
    let mut names: Vec<&str> = urgent.map(|it| it.reason.name()).collect();
    names.dedup();
    match *names {
        [] => Cell::default(),
        [name] => Cell::of(name),
        [name, ..] => Cell::of(format!("{name} +{}", names.len() - 1)),
    }
}
