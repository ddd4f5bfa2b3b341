//! Logs the conditions of PostgreSQL that a cluster operator must know about, and publishes them as
//! Kubernetes Events.

use trilby_diagnostics::Reason;
use trilby_k8s::PodEvents;

/// Reports a fault of the database. The report is logged only if `is_new` is true, because the
/// connection is retried every few seconds.
pub(super) fn database_unavailable(events: &PodEvents, fault: &str, is_new: bool) {
    if is_new {
        tracing::error!(fault, "cannot use PostgreSQL; retrying");
    }
    let note = format!("cannot use PostgreSQL: {fault}");
    events.publish("Connect", Reason::DatabaseUnavailable, note);
}

pub(super) fn database_recovered(events: &PodEvents) {
    let note = "PostgreSQL is available again";
    tracing::info!("{note}");
    events.publish("Connect", Reason::DatabaseRecovered, note);
}

pub(super) fn statement_rejected(events: &PodEvents, fault: &str) {
    tracing::warn!(
        fault,
        "PostgreSQL rejected a statement; other jobs continue"
    );
    let note = format!("PostgreSQL rejected a statement, so some jobs or calls wait: {fault}");
    events.publish("Store", Reason::DatabaseStatementRejected, note);
}

/// Reports that the scheduler continues with a database that lacks acknowledged writes.
pub(super) fn database_lost_writes(events: &PodEvents, explanation: &str) {
    let note = format!("PostgreSQL has lost acknowledged jobs: {explanation}");
    tracing::error!("{note}");
    events.publish("Connect", Reason::DatabaseNotDurable, note);
}

pub(super) fn database_not_durable(events: &PodEvents, warning: &str) {
    let note = format!("PostgreSQL can lose acknowledged jobs: {warning}");
    tracing::warn!("{note}");
    events.publish("Connect", Reason::DatabaseNotDurable, note);
}

pub(super) fn leader_elected(events: &PodEvents, epoch: i64) {
    let note = "this replica is now the leader and fires all jobs";
    tracing::info!(epoch, "{note}");
    events.publish("Join", Reason::SchedulerLeaderElected, note);
}

pub(super) fn leader_unreachable(events: &PodEvents) {
    let note = "released the lease, because no sidecar is connected and another replica cannot \
                reach this one";
    tracing::warn!("{note}");
    events.publish("Join", Reason::SchedulerLeaderUnreachable, note);
}
