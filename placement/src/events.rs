//! The Kubernetes Events that placement publishes (docs/reference/events.md). Each Event is also
//! logged.

use std::time::Duration;

use tokio::{sync::watch, time::timeout};
use trilby_diagnostics::Reason;
use trilby_k8s::PodEvents;

use crate::role::Role;

/// How long a replica can be without a leader before it reports lost quorum. An election takes up
/// to five seconds.
const NO_QUORUM_TIMEOUT: Duration = Duration::from_secs(15);

/// Reports that these hosts are unreachable and keep their actors for now.
pub(crate) fn hosts_held(events: &PodEvents, namespace: &str, hosts: &str) {
    let text = "hosts are unreachable; their actors stay assigned to them until they reconnect, they are \
         confirmed to have stopped, or their leases and --unreachable-host-timeout expire";
    tracing::warn!(hosts, "{text}");
    let note = format!("namespace {namespace}, {hosts}: {text}");
    events.publish("Disseminate", Reason::ActorHostUnreachable, note);
}

/// Reports that these hosts were unreachable for longer than the timeout. Their actors now move to
/// other hosts.
pub(crate) fn holds_expired(events: &PodEvents, namespace: &str, hosts: &str) {
    let text = "removed unreachable hosts after --unreachable-host-timeout; they have no lease, \
                so their actors can run twice if they are still running: stop or restart these \
                sidecars";
    tracing::warn!(hosts, "{text}");
    let note = format!("namespace {namespace}, {hosts}: {text}");
    events.publish("Disseminate", Reason::ActorHostRemoved, note);
}

/// Publishes an Event whenever this replica is elected, or has no leader for too long.
pub(crate) async fn report_roles(role: watch::Receiver<Role>, events: PodEvents) {
    let elected = || {
        events.publish(
            "Elect",
            Reason::LeaderElected,
            "this replica is now the leader",
        );
    };
    let no_quorum = || {
        let text = "placement has no leader, so actors are unavailable; a majority of its replicas must \
             be running and able to reach each other";
        tracing::warn!("{text}");
        events.publish("Elect", Reason::PlacementQuorumLost, text);
    };
    follow_roles(role, elected, no_quorum).await;
}

async fn follow_roles(mut role: watch::Receiver<Role>, elected: impl Fn(), no_quorum: impl Fn()) {
    loop {
        let current = *role.borrow_and_update();
        if current == Role::Leader {
            elected();
        }
        let mut changed = std::pin::pin!(role.changed());
        let changed = match timeout(NO_QUORUM_TIMEOUT, &mut changed).await {
            Ok(changed) => changed,
            Err(_elapsed) => {
                if current == Role::Candidate {
                    no_quorum();
                }
                changed.await
            }
        };
        if changed.is_err() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn reports_each_election_and_each_quorum_loss_once() {
        let (role, receiver) = watch::channel(Role::Candidate);
        let changes = async move {
            sleep(NO_QUORUM_TIMEOUT / 2).await;
            for next in [Role::Leader, Role::Candidate, Role::Follower] {
                role.send_replace(next);
                sleep(NO_QUORUM_TIMEOUT * 3).await;
            }
        };
        let reports = RefCell::new(Vec::new());
        let elected = || reports.borrow_mut().push("elected");
        let no_quorum = || reports.borrow_mut().push("no quorum");
        tokio::join!(changes, follow_roles(receiver, elected, no_quorum));
        assert_eq!(reports.into_inner(), ["elected", "no quorum"]);
    }
}
