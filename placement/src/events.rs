//! The Kubernetes Events of placement (docs/reference/events.md). Each is also logged.

use std::time::Duration;

use tokio::{sync::watch, time::timeout};
use trilby_k8s::PodEvents;

use crate::election::Role;

/// How long a replica may know no leader before that is reported. An election takes up to 5 s.
const NO_QUORUM_TIMEOUT: Duration = Duration::from_secs(15);

/// Reports that these hosts are held.
pub(crate) fn hosts_held(events: &PodEvents, namespace: &str, hosts: &str) {
    let text = "hosts are unreachable; their actors stay assigned to them until they reconnect, \
                are proved to be gone, or --unreachable-host-timeout passes";
    tracing::warn!(namespace, hosts, "{text}");
    let note = format!("namespace {namespace}, {hosts}: {text}");
    events.warning("Disseminate", "ActorHostUnreachable", note);
}

/// Reports that the holds of these hosts have expired.
pub(crate) fn holds_expired(events: &PodEvents, namespace: &str, hosts: &str) {
    let text = "removed unreachable hosts after --unreachable-host-timeout; if they are still \
                running, their actors can run twice: stop or restart these sidecars";
    tracing::warn!(namespace, hosts, "{text}");
    let note = format!("namespace {namespace}, {hosts}: {text}");
    events.warning("Disseminate", "ActorHostRemoved", note);
}

/// Reports each time that this replica is elected, or knows no leader for too long.
pub(crate) async fn report_roles(role: watch::Receiver<Role>, events: PodEvents) {
    let elected = || events.normal("Elect", "LeaderElected", "this replica is now the leader");
    let no_quorum = || {
        let text = "placement has no leader, so actors are unavailable; a majority of its \
                    replicas must run and reach each other";
        tracing::warn!("{text}");
        events.warning("Elect", "PlacementQuorumLost", text);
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
    async fn reports_each_election_and_each_long_time_without_a_leader_once() {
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
