//! A cache of app summaries that all open pages share.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use jiff::Timestamp;
use trilby_model::Release;
use trilby_operator_core::resource::Resource;

use crate::app::{self, App, Name};
use crate::content::{Cell, Tone};
use crate::health::Health;

/// The columns of [`AppSummary::row`].
pub(crate) const COLUMNS: &[&str] = &[
    "App",
    "Namespace",
    "Health",
    "Findings",
    "Ready pods",
    "Workload",
    "Mode",
    "Dapr version",
];

/// The summaries of apps by namespace, sorted by app ID.
pub(crate) type Summaries = BTreeMap<String, Vec<AppSummary>>;

/// Summaries of the apps in all namespaces, computed when the first page needs them.
///
/// The index is never updated. Create a new one for each report and each round of traffic.
#[derive(Debug, Default)]
pub struct AppIndex(OnceLock<Summaries>);

/// A summary of an app. The summary holds no references to the app's pods and findings.
#[derive(Debug)]
pub(crate) struct AppSummary {
    pub(crate) id: String,
    pub(crate) health: Health,
    /// A sentence that explains why the app is not healthy. Empty for a healthy app.
    pub(crate) problem: String,
    pub(crate) releases: Vec<Release>,
    /// The earliest time at which one of the app's sidecars will trust only expired roots.
    pub(crate) roots_expire: Option<Timestamp>,
    configurations: Vec<String>,
    /// The app's row in the table on the Apps page.
    pub(crate) row: Vec<Cell>,
}

// === impl AppIndex ===

impl AppIndex {
    /// Returns the cached summaries. `summarize` must cover all apps, because all users share the
    /// result.
    pub(crate) fn get_or_init(&self, summarize: impl FnOnce() -> Summaries) -> &Summaries {
        self.0.get_or_init(summarize)
    }
}

// === impl AppSummary ===

impl AppSummary {
    pub(crate) fn of(name: Name<'_>, app: &App<'_>, (health, problem): (Health, String)) -> Self {
        Self {
            id: name.1.to_owned(),
            health,
            problem,
            releases: app.releases().into_iter().collect(),
            roots_expire: app.roots_expire(),
            configurations: app.configurations.iter().map(ToString::to_string).collect(),
            row: row(name, app, health),
        }
    }

    /// Returns true if the app's sidecars can load `resource`. The resource must be in the app's
    /// namespace.
    pub(crate) fn uses(&self, resource: &Resource) -> bool {
        app::uses(&self.id, &self.configurations, resource)
    }
}

fn row((namespace, id): Name<'_>, app: &App<'_>, health: Health) -> Vec<Cell> {
    let releases: Vec<String> = app.releases().iter().map(ToString::to_string).collect();
    vec![
        Cell::of(id).link(app::path(namespace, id)),
        Cell::of(namespace),
        health.cell(),
        findings(app),
        Cell::of(format!("{}/{}", app::ready(&app.pods), app.pods.len())),
        Cell::of(app.workload_names()),
        Cell::of(app.modes()),
        Cell::of(releases.join(", ")),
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
    let tone = worst.map_or_default(|finding| Tone::of(finding.severity));
    match *names {
        [] if app.has_faulty_resource => Cell::of("Uses a faulty resource").tone(Tone::Warning),
        [] => Cell::default(),
        [name] => Cell::of(name).tone(tone),
        [name, ..] => Cell::of(format!("{name} +{}", names.len() - 1)).tone(tone),
    }
}
