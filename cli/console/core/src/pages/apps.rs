//! The Apps page: all apps and their health.

use crate::app_index::COLUMNS;
use crate::content::{Content, Table};
use crate::listing::listing_of;
use crate::{Query, View};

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
        &["Namespace", "Health", "Mode", "Dapr version"],
        query,
    )
}
