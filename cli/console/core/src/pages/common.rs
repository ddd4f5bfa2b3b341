//! Parts and texts that several pages share.

use trilby_check_core::Finding;
use trilby_diagnostics::Severity;

use crate::View;
use crate::content::{Part, Tone};

/// Returns the critical and warning findings. Findings with the severity "advice" are omitted.
pub(super) fn urgent(view: View<'_>) -> impl Iterator<Item = &Finding> {
    let findings = view.findings();
    findings.filter(|finding| finding.severity > Severity::Advice)
}

/// Returns a page part that lists `findings`, or `None` if there are none.
pub(super) fn findings_part<'a>(
    view: View<'_>,
    findings: impl IntoIterator<Item = &'a Finding>,
) -> Option<Part> {
    let findings = findings.into_iter();
    let findings = findings.map(|finding| (finding.clone(), view.link(&finding.object)));
    let findings: Vec<_> = findings.collect();
    (!findings.is_empty()).then_some(Part::Findings(findings))
}

/// Returns a warning for each data source that could not be read. Without these warnings, a cluster
/// could look healthy only because checks were skipped.
pub(super) fn gaps(view: View<'_>) -> impl Iterator<Item = Part> {
    view.gaps().iter().map(move |gap| {
        let names: Vec<&str> = gap.not_checked.iter().map(|reason| reason.name()).collect();
        let source = &gap.source;
        let cause = view.cause(&gap.cause);
        let names = names.join(", ");
        let text = format!("Failed to read {source}: {cause}. Not checked: {names}");
        Part::Note(Tone::Warning, text)
    })
}

/// Returns the text that replaces `data` in a console that runs with its own service account.
pub(super) fn needs_own_credentials(data: &str) -> String {
    format!(
        "To see {data}, run trilby console on your workstation. It reads them with your own \
         permission to forward ports."
    )
}

/// Formats the number of findings per severity, such as `1 critical, 2 warnings`.
pub(super) fn severity_counts(findings: &[&Finding]) -> String {
    let severities = Severity::ALL.into_iter().rev();
    let counts = severities.filter_map(|severity| {
        let count = findings
            .iter()
            .filter(|finding| finding.severity == severity)
            .count();
        let plural = if severity == Severity::Warning && count > 1 {
            "s"
        } else {
            ""
        };
        (count > 0).then(|| format!("{count} {}{plural}", severity.name()))
    });
    counts.collect::<Vec<_>>().join(", ")
}
