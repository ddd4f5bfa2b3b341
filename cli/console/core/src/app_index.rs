//! What lists say of each app, computed once for all pages that are open.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use trilby_model::Release;
use trilby_operator_core::resource::Resource;

use crate::app::{self, App, Name};
use crate::content::{Cell, Tone};
use crate::{View, pages};

/// The apps of all namespaces. The first page that needs it fills it, so each report takes a new one.
#[derive(Debug, Default)]
pub struct AppIndex(OnceLock<BTreeMap<String, Vec<AppSummary>>>);

/// An app without its pods and findings.
#[derive(Debug)]
pub(crate) struct AppSummary {
    pub(crate) id: String,
    pub(crate) state: (&'static str, Tone),
    pub(crate) ready_pods: usize,
    pub(crate) releases: Vec<Release>,
    configurations: Vec<String>,
    /// In the list of apps.
    pub(crate) row: Vec<Cell>,
}

// === impl AppIndex ===

impl AppIndex {
    /// By namespace, in the order of their IDs. The view has to show all apps.
    pub(crate) fn get(&self, view: View<'_>) -> &BTreeMap<String, Vec<AppSummary>> {
        self.0.get_or_init(|| {
            let mut namespaces = BTreeMap::<_, Vec<_>>::new();
            for (name, app) in app::all(view) {
                let apps = namespaces.entry(name.0.to_owned()).or_default();
                apps.push(AppSummary::of(view, name, &app));
            }
            namespaces
        })
    }
}

// === impl AppSummary ===

impl AppSummary {
    pub(crate) fn of(view: View<'_>, name: Name<'_>, app: &App<'_>) -> Self {
        Self {
            id: name.1.to_owned(),
            state: app.state(),
            ready_pods: app.ready(),
            releases: app.releases().into_iter().collect(),
            configurations: app.configurations.iter().map(ToString::to_string).collect(),
            row: pages::app_row(view, name, app),
        }
    }

    /// Whether its sidecars may read a resource of its namespace.
    pub(crate) fn uses(&self, resource: &Resource) -> bool {
        app::uses(&self.id, &self.configurations, resource)
    }
}
