//! Follows the Lease of an instance, which has the leader and the exclusive bindings.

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

/// How long after its last renewal the Lease expires. Events wait up to this while the leader is
/// unknown.
const LEASE_DURATION: Duration = Duration::from_secs(10);

/// Follows the Lease until `stopping`. Acquires it if it is free and there are exclusive bindings,
/// and releases it when `draining` begins. Lets it expire while `health` is not live.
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
        let revision = revision(&exclusive, election.lease()).filter(|_| !is_draining);
        let lease = async {
            match revision {
                Some(revision) => election.annotate(REVISION, revision).await,
                None => election.changed(wants).await,
            }
        };
        tokio::select! {
            () = lease => {}
            () = draining.cancelled(), if !is_draining => {}
            // The sender is part of `exclusive`.
            _ = drift.changed() => {}
            () = stopping.cancelled() => {}
        }
    }
    election.release().await;
}

/// The next revision, if daprd has to restart and no instance has requested that yet. Once the Lease
/// has another revision than this instance started with, the instance is about to be replaced.
fn revision(exclusive: &Exclusive, lease: Option<&Lease>) -> Option<String> {
    let (own, drift) = (&exclusive.revision, *exclusive.drift.borrow());
    let current = lease?
        .annotations()
        .get(REVISION)
        .map_or("", String::as_str);
    let next = drift.filter(|_| current == own)?.next_revision(own);
    tracing::info!(
        revision = next,
        "the app's configuration has changed since daprd read it; requesting new instances"
    );
    Some(next)
}

/// Bindings that can't be parsed are not exclusive: an event is delivered at least once.
fn bindings(lease: &Lease) -> Bindings {
    let Some(text) = lease.annotations().get(EXCLUSIVE) else {
        return Bindings::default();
    };
    let routes: Result<BTreeMap<String, String>, _> = serde_json::from_str(text);
    let routes = routes.inspect_err(|error| {
        tracing::warn!(%error, "the annotation with the exclusive bindings can't be parsed");
    });
    Bindings::new(routes.unwrap_or_default())
}
