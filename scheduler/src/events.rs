//! Reports conditions that a cluster operator must know about. Each is logged and published as a
//! Kubernetes Event.
//!
//! `docs/reference/events.md` lists the reasons.

use std::path::Path;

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

/// Reports a fault of the database. The report is logged only if `is_new` is true, because the
/// connection is retried every few seconds.
pub(crate) fn database_unavailable(events: &PodEvents, fault: &str, is_new: bool) {
    if is_new {
        tracing::error!(fault, "cannot use PostgreSQL; retrying");
    }
    let note = format!("cannot use PostgreSQL: {fault}");
    events.publish("Connect", Reason::DatabaseUnavailable, note);
}

pub(crate) fn database_recovered(events: &PodEvents) {
    let note = "PostgreSQL is available again";
    tracing::info!("{note}");
    events.publish("Connect", Reason::DatabaseRecovered, note);
}

pub(crate) fn statement_rejected(events: &PodEvents, fault: &str) {
    tracing::warn!(
        fault,
        "PostgreSQL rejected a statement; other jobs continue"
    );
    let note = format!("PostgreSQL rejected a statement, so some jobs or calls wait: {fault}");
    events.publish("Store", Reason::DatabaseStatementRejected, note);
}

/// Reports that the scheduler continues with a database that lacks acknowledged writes.
pub(crate) fn database_lost_writes(events: &PodEvents, explanation: &str) {
    let note = format!("PostgreSQL has lost acknowledged jobs: {explanation}");
    tracing::error!("{note}");
    events.publish("Connect", Reason::DatabaseNotDurable, note);
}

pub(crate) fn leader_unreachable(events: &PodEvents) {
    let note = "released the lease, because no sidecar is connected and another replica cannot \
                reach this one";
    tracing::warn!("{note}");
    events.publish("Join", Reason::SchedulerLeaderUnreachable, note);
}

pub(crate) fn database_not_durable(events: &PodEvents, warning: &str) {
    let note = format!("PostgreSQL can lose acknowledged jobs: {warning}");
    tracing::warn!("{note}");
    events.publish("Connect", Reason::DatabaseNotDurable, note);
}

pub(crate) fn leader_elected(events: &PodEvents, epoch: i64) {
    let note = "this replica is now the leader and fires all jobs";
    tracing::info!(epoch, "{note}");
    events.publish("Join", Reason::SchedulerLeaderElected, note);
}

/// Publishes a Kubernetes Event about an etcd restart. Logging is left to the caller, which uses
/// the wording that Dapr's integration suite expects.
pub(crate) fn etcd_restarted(events: &PodEvents, cause: &str) {
    let note = format!("restarting the etcd member of this replica: {cause}");
    events.publish("Store", Reason::EtcdRestarted, note);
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

pub(crate) fn jobs_load_failed(events: &PodEvents, error: &str) {
    tracing::warn!(error, "failed to watch the stored jobs; reloading them");
    let note = format!(
        "failed to watch the stored jobs; this replica fires each job only after it has \
         reloaded that job: {error}"
    );
    events.publish("Load", Reason::JobsLoadFailed, note);
}

pub(crate) fn cluster_rebuilt(events: &PodEvents, original: &Path) {
    let note = format!(
        "rebuilt the etcd cluster from the data of this replica; the original data is kept in {}",
        original.display()
    );
    tracing::warn!("{note}");
    events.publish("Recover", Reason::EtcdClusterRebuilt, note);
}

pub(crate) fn restore_unfinished(events: &PodEvents, source: &str) {
    tracing::warn!(source, "a restore is unfinished, so its jobs do not fire");
    let note = format!(
        "the restore of {source} is unfinished, so its jobs do not fire; if `trilby scheduler \
         restore` is no longer running, run it again, or run `trilby scheduler abort-restore`"
    );
    events.publish("Restore", Reason::RestoreUnfinished, note);
}

pub(crate) fn membership_lost(events: &PodEvents, error: &str) {
    tracing::warn!(error, "this replica left the cluster; rejoining");
    let note = format!("this replica fires no jobs until it has rejoined the cluster: {error}");
    events.publish("Join", Reason::MembershipLost, note);
}
