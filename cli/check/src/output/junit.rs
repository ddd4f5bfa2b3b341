//! `JUnit` XML: a suite for each cluster, a test for each reason that was looked for.

use maud::{Markup, PreEscaped, html};
use trilby_check_core::{Finding, Report};
use trilby_diagnostics::Reason;

use super::sentence;
use crate::flags::Flags;

/// Findings below `--fail-on` are said without failing a test.
pub(super) fn render(reports: &[Report], wanted: &Flags) -> Markup {
    html! {
        (PreEscaped("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n"))
        testsuites {
            @for report in reports {
                testsuite name=(report.name) {
                    @for reason in Reason::ALL { (test(report, *reason, wanted)) }
                    @for gap in report.not_read.iter().filter(|gap| gap.not_checked.is_empty()) {
                        testcase classname="trilby" name=(gap.source) { error message=(gap.cause) {} }
                    }
                }
            }
        }
    }
}

fn test(report: &Report, reason: Reason, wanted: &Flags) -> Markup {
    let mut gaps = report.not_read.iter();
    let gap = gaps.find(|gap| gap.not_checked.contains(&reason));
    let findings = report.findings.iter().filter(|it| it.reason == reason);
    let shown = findings.filter(|it| it.severity >= wanted.shown());
    let (failing, others): (Vec<&Finding>, Vec<&Finding>) =
        shown.partition(|it| it.severity >= wanted.fail_on);
    if gap.is_none() && failing.is_empty() && !report.checked.contains(&reason) {
        return Markup::default();
    }
    let lines = |findings: &[&Finding]| {
        let lines: Vec<String> = findings.iter().map(|it| sentence(it)).collect();
        lines.join("\n")
    };
    html! {
        testcase classname="trilby" name=(reason.name()) {
            @if !failing.is_empty() {
                failure message=(reason.meaning()) { (lines(&failing)) }
            } @else if let Some(gap) = gap {
                skipped message=(format!("{} could not be read: {}", gap.source, gap.cause)) {}
            }
            @if !others.is_empty() { system-out { (lines(&others)) } }
        }
    }
}
