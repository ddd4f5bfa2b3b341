//! Reports conditions that a cluster operator must know about. Each is logged and published as a
//! Kubernetes Event.
//!
//! `docs/reference/events.md` lists the reasons.

use trilby_diagnostics::Reason;
use trilby_k8s::PodEvents;

pub(crate) fn store_full(events: &PodEvents, explanation: &str) {
    tracing::error!(explanation, "the store is full; rejecting new jobs");
    events.publish("Store", Reason::StoreFull, explanation);
}

pub(crate) fn store_recovered(events: &PodEvents) {
    let note = "the store has space again and accepts new jobs";
    tracing::info!("{note}");
    events.publish("Store", Reason::StoreRecovered, note);
}

/// Reports that a namespace has reached a limit. The report is logged only if `is_logged` is true,
/// because a tenant can cause any number of these reports.
pub(crate) fn namespace_limit_reached(events: &PodEvents, explanation: &str, is_logged: bool) {
    if is_logged {
        tracing::warn!(explanation, "a namespace has reached a limit");
    }
    events.publish("Admit", Reason::NamespaceLimitReached, explanation);
}

pub(crate) fn namespace_jobs_deleted(events: &PodEvents, namespace: &str, jobs: usize) {
    tracing::info!(jobs, "deleted the jobs of a deleted namespace");
    let note = format!("deleted {jobs} jobs and reminders of the deleted namespace {namespace}");
    events.publish("Delete", Reason::NamespaceJobsDeleted, note);
}

pub(crate) fn job_invalid(events: &PodEvents, name: &str, error: &str) {
    tracing::error!(name, error, "failed to schedule a stored job; skipping it");
    let note = format!("job {name} will never fire: {error}; delete it or schedule it again");
    events.publish("Load", Reason::JobInvalid, note);
}

pub(crate) fn restore_unfinished(events: &PodEvents, source: &str) {
    tracing::warn!(source, "a restore is unfinished, so its jobs do not fire");
    let note = format!(
        "the restore of {source} is unfinished, so its jobs do not fire; if `trilby scheduler \
         restore` is no longer running, run it again, or run `trilby scheduler abort-restore`"
    );
    events.publish("Restore", Reason::RestoreUnfinished, note);
}
