//! `JUnit` XML output, with one test suite per cluster. A suite has one test case for each type of
//! finding that the checks looked for.

use maud::{Markup, PreEscaped, html};
use trilby_check_core::{Finding, Report};
use trilby_diagnostics::Reason;

use super::format_finding;
use crate::flags::Flags;

/// Renders the reports. Findings below the `--fail-on` severity are listed without failing their
/// test case.
pub(super) fn render(reports: &[Report], flags: &Flags) -> Markup {
    html! {
        (PreEscaped("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n"))
        testsuites {
            @for report in reports {
                testsuite name=(report.name) {
                    @for reason in Reason::FINDINGS { (test(report, *reason, flags)) }
                    @for gap in report.not_read.iter().filter(|gap| gap.not_checked.is_empty()) {
                        testcase classname="trilby" name=(gap.source) { error message=(gap.cause) {} }
                    }
                }
            }
        }
    }
}

fn test(report: &Report, reason: Reason, flags: &Flags) -> Markup {
    let mut gaps = report.not_read.iter();
    let gap = gaps.find(|gap| gap.not_checked.contains(&reason));
    let findings = report
        .findings
        .iter()
        .filter(|finding| finding.reason == reason);
    let shown = findings.filter(|finding| finding.severity >= flags.shown());
    let (failing, others): (Vec<&Finding>, Vec<&Finding>) =
        shown.partition(|finding| finding.severity >= flags.fail_on);
    if gap.is_none() && failing.is_empty() && !report.checked.contains(&reason) {
        return Markup::default();
    }
    let lines = |findings: &[&Finding]| {
        let lines: Vec<String> = findings
            .iter()
            .map(|finding| format_finding(finding))
            .collect();
        lines.join("\n")
    };
    html! {
        testcase classname="trilby" name=(reason.name()) {
            @if !failing.is_empty() {
                failure message=(reason.meaning()) {
                    (lines(&failing)) "\nSee " (reason.documentation_url())
                }
            } @else if let Some(gap) = gap {
                skipped message=(format!("failed to read {}: {}", gap.source, gap.cause)) {}
            }
            @if !others.is_empty() { system-out { (lines(&others)) } }
        }
    }
}
