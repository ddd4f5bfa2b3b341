//! The search for the workflow instances of an app.

use std::cmp::Reverse;

use trilby_check_core::workflow::Instance;

use super::source::{path, unavailable};
use crate::app::{Name, segment};
use crate::content::{Cell, FilterField, Part, Table, Tone};
use crate::format::{MAX_NAME, truncate};
use crate::workflow::{STATUSES, label};
use crate::{Found, Query, View, format};

pub(crate) fn fields() -> Vec<FilterField> {
    let statuses = STATUSES.map(|status| label(status).0);
    vec![
        FilterField::text("q", "Instance ID or workflow"),
        FilterField::choice("status", "Status", "All", statuses),
    ]
}

pub(crate) fn instances(view: View<'_>, name: Name<'_>, query: &Query) -> Vec<Part> {
    let Some(Ok(Found::Instances(found))) = view.found() else {
        return vec![unavailable(view, name)];
    };
    let mut matching: Vec<&Instance> = found.matching.iter().collect();
    matching.sort_by_key(|instance| Reverse(instance.created));
    let rows = matching.iter().map(|instance| row(view, name, instance));
    let columns = &["Instance", "Workflow", "Status", "Created", "Duration"];
    let table = Table::new("Instances", columns, "No matching instances.", rows);
    let mut parts = vec![Part::Table(table)];
    if found.unreadable > 0 {
        let text = format!(
            "The search skipped {} unreadable instances.",
            found.unreadable
        );
        parts.push(Part::Note(Tone::Warning, text));
    }
    if let Some(next) = &found.next {
        let text = format!(
            "The search stopped after {} instances. The state store determines their order, so \
             newer instances may follow.",
            found.examined
        );
        let link = format!("{}{}", path(name), query.with("after", next));
        parts.push(Part::Note(Tone::Warning, text));
        parts.push(Part::Buttons(vec![
            Cell::of("Search the next instances").link(link),
        ]));
    }
    parts
}

fn row(view: View<'_>, name: Name<'_>, instance: &Instance) -> Vec<Cell> {
    let (status, tone) = label(instance.status);
    let link = format!("{}/{}", path(name), segment(&instance.id));
    vec![
        Cell::of(truncate(&instance.id, MAX_NAME)).link(link),
        Cell::of(&instance.name),
        Cell::of(status).tone(tone),
        Cell::time(instance.created, view.now()),
        duration(view, instance),
    ]
}

/// Returns the time from the creation of an instance to its end, or until now.
pub(super) fn duration(view: View<'_>, instance: &Instance) -> Cell {
    let end = instance.finished();
    let since = |start| end.unwrap_or(view.now()).duration_since(start);
    let millis = instance
        .created
        .map(|start| since(start).as_millis_f64().max(0.0));
    Cell::measured(millis, format::duration)
}
