//! The Call graph page: the calls between apps, topics, actors and Components.

use super::traffic::{self, Scope};
use crate::content::{Content, FilterField, Part, Tone};
use crate::graph::{self, Arrow, MAX_ARROWS};
use crate::{Query, View};

/// Maximum number of rows in the table below the picture.
const MAX_ROWS: usize = 200;

pub(crate) fn graph(view: View<'_>, query: &Query) -> Content {
    let scope = Scope::of(query);
    let (traffic, mut parts) = traffic::traffic(view, scope, query, true);
    let app = query.get("app");
    let mut arrows = graph::arrows(view, &traffic.edges);
    arrows.retain(|arrow| {
        arrow.touches(|namespace, name| {
            ["", namespace].contains(&scope.namespace) && ["", name].contains(&app)
        })
    });
    parts.extend(picture_and_table(&arrows));
    let mut content = Content::new("Call graph", parts);
    content.filter = vec![
        traffic::namespace_field(view),
        FilterField::text("app", "App"),
    ];
    content.filter.extend(traffic::range_field(view, query));
    content
}

pub(super) fn picture_and_table(arrows: &[Arrow<'_>]) -> Vec<Part> {
    let total = arrows.len();
    let mut parts = Vec::new();
    if total > MAX_ARROWS {
        let text = format!(
            "The graph shows {MAX_ARROWS} of {total} connections, and the table shows {}. Failing \
             and busy connections come first. Filter by namespace or app to see the others.",
            total.min(MAX_ROWS)
        );
        parts.push(Part::Note(Tone::Muted, text));
    }
    parts.extend((total > 0).then(|| Part::Graph(graph::picture(arrows))));
    parts.push(Part::Table(graph::table(arrows.iter().take(MAX_ROWS))));
    parts
}
