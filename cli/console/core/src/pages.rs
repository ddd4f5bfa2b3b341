//! Builds the content of each page. Each submodule covers one page or tab.

mod actors;
mod app;
mod apps;
mod calls;
mod clusters;
mod control_plane;
mod findings;
mod graph;
pub(crate) mod job_list;
mod jobs;
mod keys;
mod logs;
mod overview;
mod resources;
mod rollout;
mod runtime;
mod shared;
pub(crate) mod traffic;
mod trust;
mod upgrade;
pub(crate) mod workflows;

use trilby_check_core::Finding;
use trilby_diagnostics::Severity;

use crate::View;
use crate::content::{Part, Tone};

pub(crate) use actors::{actors, requests as actor_requests};
pub(crate) use app::{summary, with_tabs};
pub(crate) use apps::{apps, row as app_row};
pub(crate) use calls::calls;
pub(crate) use clusters::clusters;
pub(crate) use control_plane::control_plane;
pub(crate) use findings::{finding, findings};
pub(crate) use graph::graph;
pub(crate) use jobs::jobs;
pub(crate) use keys::keys;
pub(crate) use logs::{logs, with_filter};
pub(crate) use overview::overview;
pub(crate) use resources::{resource, resources};
pub(crate) use rollout::rollout;
pub(crate) use runtime::{MAX_NAME, runtime, truncate};
pub(crate) use shared::shared;
pub(crate) use trust::trust;
pub(crate) use upgrade::upgrade;

/// Returns the critical and warning findings. Findings with the severity "advice" are omitted.
fn urgent(view: View<'_>) -> impl Iterator<Item = &Finding> {
    let findings = view.findings();
    findings.filter(|finding| finding.severity > Severity::Advice)
}

/// Returns a page part that lists `findings`, or `None` if there are none.
fn findings_part<'a>(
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
fn gaps(view: View<'_>) -> impl Iterator<Item = Part> {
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
fn needs_own_credentials(data: &str) -> String {
    format!(
        "To see {data}, run trilby console on your workstation. It reads them with your own \
         permission to forward ports."
    )
}

/// Formats the number of findings per severity, such as `1 critical, 2 warnings`.
fn severity_counts(findings: &[&Finding]) -> String {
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
