//! The Findings pages, which list findings and their remedies. A page shows either all findings or
//! only the findings with one reason.

use trilby_diagnostics::Reason;

use super::common::{findings_part, gaps, severity_counts};
use crate::View;
use crate::content::{Cell, Content, Part, Table, Tone};

pub(crate) fn findings(view: View<'_>) -> Content {
    let mut parts: Vec<Part> = gaps(view).collect();
    match findings_part(view, view.findings()) {
        Some(found) => {
            let all: Vec<_> = view.findings().collect();
            parts.push(Part::Note(Tone::Muted, severity_counts(&all)));
            parts.push(found);
        }
        None => parts.push(Part::Note(Tone::Good, "No findings.".to_owned())),
    }
    parts.push(Part::Table(ignored(view)));
    Content::new("Findings", parts)
}

/// Builds the table of findings that the `trilby.dev/ignore` annotation suppresses.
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
        "Ignored findings",
        &["Finding", "Object", "Justification"],
        "No ignored findings. To ignore a finding, add the trilby.dev/ignore annotation to its \
         object or namespace.",
        rows,
    )
}

/// Builds the page that lists all findings with this reason.
pub(crate) fn finding(view: View<'_>, reason: Reason) -> Content {
    let all = view.findings().filter(|finding| finding.reason == reason);
    let empty_note = || {
        Part::Note(
            Tone::Good,
            format!(
                "No findings. This finding is reported when {}.",
                reason.meaning()
            ),
        )
    };
    let part = findings_part(view, all).unwrap_or_else(empty_note);
    Content {
        lists_all_objects: true,
        ..Content::new(reason.name(), vec![part])
    }
}
