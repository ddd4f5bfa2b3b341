//! Logs the conditions of etcd that a cluster operator must know about, and publishes them as
//! Kubernetes Events.

use std::path::Path;

use trilby_diagnostics::Reason;
use trilby_k8s::PodEvents;

/// Publishes a Kubernetes Event about an etcd restart. Logging is left to the caller, which uses
/// the wording that Dapr's integration suite expects.
pub(super) fn etcd_restarted(events: &PodEvents, cause: &str) {
    let note = format!("restarting the etcd member of this replica: {cause}");
    events.publish("Store", Reason::EtcdRestarted, note);
}

/// Publishes a Kubernetes Event about clocks that disagree. etcd has already logged the difference.
pub(super) fn clock_skewed(events: &PodEvents) {
    let note = "the clock of this replica is ahead of another replica's, so jobs fire early or late; \
                synchronize the nodes' clocks with NTP";
    events.publish("Store", Reason::ClockSkewed, note);
}

pub(super) fn cluster_rebuilt(events: &PodEvents, original: &Path) {
    let note = format!(
        "rebuilt the etcd cluster from the data of this replica; the original data is kept in {}",
        original.display()
    );
    tracing::warn!("{note}");
    events.publish("Recover", Reason::EtcdClusterRebuilt, note);
}

pub(super) fn membership_lost(events: &PodEvents, error: &str) {
    tracing::warn!(error, "this replica left the cluster; rejoining");
    let note = format!("this replica fires no jobs until it has rejoined the cluster: {error}");
    events.publish("Join", Reason::MembershipLost, note);
}

pub(super) fn jobs_load_failed(events: &PodEvents, error: &str) {
    tracing::warn!(error, "failed to watch the stored jobs; reloading them");
    let note = format!(
        "failed to watch the stored jobs; this replica fires each job only after it has \
         reloaded that job: {error}"
    );
    events.publish("Load", Reason::JobsLoadFailed, note);
}
