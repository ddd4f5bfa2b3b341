//! The Workflows page.

use super::source::{LOCAL, path};
use crate::content::{Cell, Content, Part, Table, Tone};
use crate::listing::listing;
use crate::{Query, View};

/// Builds the list of apps whose workflows the user can open.
pub(crate) fn apps(view: View<'_>, query: &Query) -> Content {
    let local = view.local_sidecars().into_iter().flatten();
    let local = local.map(|sidecar| (LOCAL, &*sidecar.app_id));
    let in_cluster = view
        .namespaced_apps()
        .map(|(namespace, app)| (namespace, &*app.id));
    let rows = local.chain(in_cluster).map(|(namespace, id)| {
        vec![
            Cell::of(id).link(path((namespace, id))),
            Cell::of(namespace),
        ]
    });
    let empty_text = if view.has_cluster() {
        "No apps found."
    } else {
        "No sidecar runs on this host. Start an app with dapr run."
    };
    let table = Table::new("Apps", &["App", "Namespace"], empty_text, rows);
    let mut content = listing("Workflows", table, &["Namespace"], query);
    let text = "Select an app to search its workflow instances.".to_owned();
    content.parts.insert(0, Part::Note(Tone::Muted, text));
    content
}
