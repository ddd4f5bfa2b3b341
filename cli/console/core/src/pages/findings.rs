//! What should I do?

use trilby_diagnostics::Reason;

use super::{counted, found, gaps};
use crate::View;
use crate::content::{Cell, Content, Part, Table, Tone};

pub(crate) fn findings(view: View<'_>) -> Content {
    let mut parts: Vec<Part> = gaps(view).collect();
    match found(view, view.findings()) {
        Some(found) => {
            let all: Vec<_> = view.findings().collect();
            parts.push(Part::Note(Tone::Muted, counted(&all)));
            parts.push(found);
        }
        None => parts.push(Part::Note(Tone::Good, "Nothing was found.".to_owned())),
    }
    parts.push(Part::Table(ignored(view)));
    Content::new("Findings", parts)
}

/// What is meant to be as it is.
fn ignored(view: View<'_>) -> Table {
    let rows = view.ignored().map(|ignored| {
        let finding = &ignored.finding;
        vec![
            Cell::of(finding.reason.name()),
            Cell::of(&finding.object).link(view.link(&finding.object)),
            Cell::of(&ignored.because),
        ]
    });
    Table::new(
        "Ignored",
        &["Finding", "Object", "Because"],
        "Nothing is ignored. The annotation trilby.dev/ignore at an object or a namespace does that.",
        rows,
    )
}

/// All objects of one reason.
pub(crate) fn finding(view: View<'_>, reason: Reason) -> Content {
    let all = view.findings().filter(|it| it.reason == reason);
    let none = || {
        Part::Note(
            Tone::Good,
            format!("Nothing was found. It would mean: {}.", reason.meaning()),
        )
    };
    Content::new(reason.name(), vec![found(view, all).unwrap_or_else(none)])
}
