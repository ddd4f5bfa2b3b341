//! The states and the kinds by which the pages describe jobs.

use crate::content::Tone;

/// The scheduler's name, the label and the tone of each state of a job, in column order.
pub(super) const STATES: [(&str, &str, Tone); 5] = [
    ("scheduled", "Scheduled", Tone::Plain),
    ("running", "Running", Tone::Plain),
    ("retrying", "Retrying", Tone::Warning),
    ("overdue", "Overdue", Tone::Critical),
    ("undeliverable", "Undeliverable", Tone::Critical),
];
/// The kind of the reminders that run workflows.
pub(super) const WORKFLOW_STEPS: &str = "Workflow steps";

/// Returns the displayed name and the kind of the jobs of an app ID or actor type. Workflow steps
/// are reminders for the actor types `dapr.internal.<namespace>.<app ID>.workflow` and `.activity`
/// (Dapr: `pkg/runtime/wfengine`).
pub(super) fn target(name: &str, is_reminder: bool) -> (&str, &'static str) {
    let internal = name.strip_prefix("dapr.internal.");
    match internal.and_then(|rest| rest.split('.').nth(1)) {
        _ if !is_reminder => (name, "Jobs"),
        Some(app) => (app, WORKFLOW_STEPS),
        None => (name, "Reminders"),
    }
}
