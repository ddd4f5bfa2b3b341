//! A cache of app summaries that all open pages share.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use trilby_model::Release;
use trilby_operator_core::resource::Resource;

use crate::app::{self, App, Name};
use crate::content::Cell;
use crate::health::Health;
use crate::{View, pages};

/// Summaries of the apps in all namespaces, computed when the first page needs them.
///
/// The index is never updated. Create a new one for each report and each round of
/// traffic.
#[derive(Debug, Default)]
pub struct AppIndex(OnceLock<BTreeMap<String, Vec<AppSummary>>>);

/// A summary of an app. The summary holds no references to the app's pods and findings.
#[derive(Debug)]
pub(crate) struct AppSummary {
    pub(crate) id: String,
    pub(crate) health: Health,
    /// The reason why the app is not healthy, as the rest of the sentence "The app ...".
    pub(crate) problem: String,
    pub(crate) releases: Vec<Release>,
    configurations: Vec<String>,
    /// The app's row in the table on the Apps page.
    pub(crate) row: Vec<Cell>,
}

// === impl AppIndex ===

impl AppIndex {
    /// Returns the summaries by namespace, sorted by app ID.
    ///
    /// All apps must be visible in `view`, because the result is cached for all users.
    pub(crate) fn get(&self, view: View<'_>) -> &BTreeMap<String, Vec<AppSummary>> {
        self.0.get_or_init(|| {
            let mut namespaces = BTreeMap::<_, Vec<_>>::new();
            let all = app::all(view);
            for (name, app) in &all {
                let health = Health::of(view, *name, app, |name| all.get(&name).map(App::ready));
                let apps = namespaces.entry(name.0.to_owned()).or_default();
                apps.push(AppSummary::of(view, *name, app, health));
            }
            namespaces
        })
    }
}

// === impl AppSummary ===

impl AppSummary {
    fn of(
        view: View<'_>,
        name: Name<'_>,
        app: &App<'_>,
        (health, problem): (Health, String),
    ) -> Self {
        Self {
            id: name.1.to_owned(),
            health,
            problem,
            releases: app.releases().into_iter().collect(),
            configurations: app.configurations.iter().map(ToString::to_string).collect(),
            row: pages::app_row(view, name, app, health),
        }
    }

    /// Returns true if the app's sidecars can load `resource`. The resource must be in the app's
    /// namespace.
    pub(crate) fn uses(&self, resource: &Resource) -> bool {
        app::uses(&self.id, &self.configurations, resource)
    }
}
