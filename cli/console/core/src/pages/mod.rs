//! The pages: each answers one question.

mod actors;
mod app;
mod apps;
mod calls;
mod clusters;
mod control_plane;
mod findings;
mod jobs;
mod logs;
mod overview;
mod resources;
mod runtime;
mod shared;
mod trust;
mod upgrade;

use trilby_check_core::Finding;
use trilby_diagnostics::Severity;

use crate::View;
use crate::content::{Part, Tone};

pub(crate) use actors::{actors, requests as requests_on_actors};
pub(crate) use app::{summary, with_tabs};
pub(crate) use apps::{apps, row as app_row};
pub(crate) use calls::calls;
pub(crate) use clusters::clusters;
pub(crate) use control_plane::control_plane;
pub(crate) use findings::{finding, findings};
pub(crate) use jobs::jobs;
pub(crate) use logs::{logs, with_filter};
pub(crate) use overview::overview;
pub(crate) use resources::{resource, resources};
pub(crate) use runtime::runtime;
pub(crate) use shared::shared;
pub(crate) use trust::trust;
pub(crate) use upgrade::upgrade;

/// Findings that can't wait. Advice has a page of its own.
fn urgent(view: View<'_>) -> impl Iterator<Item = &Finding> {
    let findings = view.findings();
    findings.filter(|it| it.severity > Severity::Advice)
}

/// Findings as a part of a page, if there are some.
fn found<'a>(view: View<'_>, findings: impl IntoIterator<Item = &'a Finding>) -> Option<Part> {
    let findings = findings.into_iter();
    let findings = findings.map(|it| (it.clone(), view.link(&it.object)));
    let findings: Vec<_> = findings.collect();
    (!findings.is_empty()).then_some(Part::Findings(findings))
}

/// What could not be looked at. Silence would look like health.
fn gaps(view: View<'_>) -> impl Iterator<Item = Part> {
    view.gaps().iter().map(move |gap| {
        let names: Vec<&str> = gap.not_checked.iter().map(|it| it.name()).collect();
        let (source, cause, names) = (&gap.source, view.cause(&gap.cause), names.join(", "));
        let text = format!("{source} could not be read: {cause}. Not checked: {names}");
        Part::Note(Tone::Warning, text)
    })
}

/// Such as `1 critical, 2 warnings`.
fn counted(findings: &[&Finding]) -> String {
    let severities = Severity::ALL.into_iter().rev();
    let counts = severities.filter_map(|severity| {
        let count = findings.iter().filter(|it| it.severity == severity).count();
        let end = if severity == Severity::Warning && count > 1 {
            "s"
        } else {
            ""
        };
        (count > 0).then(|| format!("{count} {}{end}", severity.name()))
    });
    counts.collect::<Vec<_>>().join(", ")
}
