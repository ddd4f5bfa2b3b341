//! Watches the shared instance's Lease, which records the leader and the exclusive bindings.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use k8s_openapi::api::coordination::v1::Lease;
use kube::{Api, ResourceExt};
use tokio_util::sync::CancellationToken;
use trilby_k8s::lease::{Candidate, Election};
use trilby_proxy_core::{
    app_config_drift::REVISION,
    exclusive::{Bindings, EXCLUSIVE},
};
use trilby_runtime::Health;

use super::Exclusive;

/// How long the Lease stays valid after its last renewal. Events may have to wait this long for a
/// new leader.
const LEASE_DURATION: Duration = Duration::from_secs(10);

/// Watches the Lease until `stopping` is canceled.
///
/// If there are exclusive bindings, acquires the Lease whenever it is free. Releases the Lease when
/// `draining` is canceled. Stops renewing the Lease while `health` reports that the process is not
/// live.
pub async fn follow(
    exclusive: Arc<Exclusive>,
    api: Api<Lease>,
    name: String,
    health: Health,
    draining: CancellationToken,
    stopping: CancellationToken,
) {
    let candidate = Candidate::new(&exclusive.name, LEASE_DURATION);
    let mut election = Election::new(api, &name, candidate, health);
    let mut drift = exclusive.drift.subscribe();
    while !stopping.is_cancelled() {
        let bindings = election.lease().map(bindings).unwrap_or_default();
        let is_draining = draining.is_cancelled();
        let wants = !is_draining && !bindings.is_empty();
        exclusive.observe(bindings, election.holds(), election.other_alive());
        let revision = if is_draining {
            None
        } else {
            revision(&exclusive, election.lease())
        };
        let lease = async {
            match revision {
                Some(revision) => election.annotate(REVISION, revision).await,
                None => election.changed(wants).await,
            }
        };
        tokio::select! {
            () = lease => {}
            () = draining.cancelled(), if !is_draining => {}
            // This cannot fail, because `exclusive` owns the sender.
            _ = drift.changed() => {}
            () = stopping.cancelled() => {}
        }
    }
    election.release().await;
}

/// Returns the app revision that requests a restart of daprd when it is written to the Lease.
/// Returns `None` if no restart is needed, or if an instance has already requested one. An earlier
/// request is detected by comparing the Lease's revision with this instance's initial revision.
fn revision(exclusive: &Exclusive, lease: Option<&Lease>) -> Option<String> {
    let own = &exclusive.revision;
    let drift = *exclusive.drift.borrow();
    let current = lease?
        .annotations()
        .get(REVISION)
        .map_or("", String::as_str);
    if current != own {
        return None;
    }
    let next = drift?.next_revision(own);
    tracing::info!(
        revision = next,
        "the app's configuration has changed since daprd read it; requesting new instances"
    );
    Some(next)
}

/// Parses the exclusive bindings from the Lease. If the annotation is invalid, no binding is
/// treated as exclusive. Each event is then still delivered at least once.
fn bindings(lease: &Lease) -> Bindings {
    let Some(text) = lease.annotations().get(EXCLUSIVE) else {
        return Bindings::default();
    };
    let routes: Result<BTreeMap<String, String>, _> = serde_json::from_str(text);
    let routes = routes.inspect_err(|error| {
        tracing::warn!(%error, "failed to parse the exclusive bindings annotation of the Lease");
    });
    Bindings::new(routes.unwrap_or_default())
}
