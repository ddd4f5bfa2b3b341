//! Logs the decisions of a round.

use trilby_crds::sidecar_rollout::{Restart, SidecarRolloutStatus, WorkloadNote, WorkloadRef};

/// Logs the state of the rollout, and each workload whose state differs from `logged`.
pub(crate) fn explain(logged: Option<&SidecarRolloutStatus>, status: &SidecarRolloutStatus) {
    if !tracing::enabled!(tracing::Level::DEBUG) || logged == Some(status) {
        return;
    }
    let empty = SidecarRolloutStatus::default();
    let logged = logged.unwrap_or(&empty);
    tracing::debug!(
        phase = %status.phase,
        reason = status.message,
        image = status.image,
        updated = status.workloads.updated,
        remaining = status.workloads.remaining,
        skipped = status.workloads.skipped,
        "decided a round"
    );
    for restart in &status.restarts {
        let is_same = |old: &Restart| old.workload == restart.workload && old.step == restart.step;
        if !logged.restarts.iter().any(is_same) {
            let WorkloadRef {
                namespace,
                name,
                kind,
            } = &restart.workload;
            tracing::debug!(namespace, kind, name, step = %restart.step, reason = ?restart.cause, "a restart reached a step");
        }
    }
    explain_notes(&logged.held, &status.held, "held back a workload");
    explain_notes(&logged.excluded, &status.excluded, "excluded a workload");
}

/// Logs the new notes without their messages, which can quote the log of a workload.
fn explain_notes(logged: &[WorkloadNote], notes: &[WorkloadNote], message: &str) {
    for note in notes.iter().filter(|note| !logged.contains(note)) {
        let WorkloadRef {
            namespace,
            name,
            kind,
        } = &note.workload;
        tracing::debug!(namespace, kind, name, reason = note.reason, "{message}");
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use trilby_runtime::CapturedLog;

    use super::*;

    fn status(step: &str) -> SidecarRolloutStatus {
        let workload = |name| json!({"namespace": "shop", "kind": "Deployment", "name": name});
        let status = json!({
            "held": [{"workload": workload("cart"), "reason": "ImagePinned", "message": "private"}],
            "restarts": [{"workload": workload("web"), "cause": "Image", "step": step,
                "since": "2026-01-01T00:00:00Z", "annotation": "1"}],
        });
        serde_json::from_value(status).unwrap()
    }

    #[test]
    fn logs_each_state_of_a_workload_once() {
        let log = CapturedLog::start();
        explain(None, &status("Starting"));
        explain(Some(&status("Starting")), &status("Starting"));
        explain(Some(&status("Starting")), &status("Updating"));
        let fields = |message, field: &str| -> Vec<_> {
            let lines = log.find_all(message).into_iter();
            lines
                .map(|line| json!([line["name"], line[field]]))
                .collect()
        };
        assert_eq!(
            fields("held back", "reason"),
            [json!(["cart", "ImagePinned"])]
        );
        assert_eq!(
            fields("reached a step", "step"),
            [json!(["web", "Starting"]), json!(["web", "Updating"])]
        );
        assert!(!log.text().contains("private"));
    }
}
