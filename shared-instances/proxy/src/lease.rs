//! Watches the shared instance's Lease, which records the leader, the exclusive bindings and the
//! limits of the Components.

use std::{sync::Arc, time::Duration};

use k8s_openapi::api::coordination::v1::Lease;
use kube::{Api, ResourceExt};
use serde::de::DeserializeOwned;
use tokio_util::sync::CancellationToken;
use trilby_k8s::lease::{Candidate, Election};
use trilby_proxy_core::{
    exclusive::{Bindings, EXCLUSIVE},
    lanes::EVENT_LIMITS,
};
use trilby_runtime::Health;

use crate::forwarder::Forwarder;

/// How long the Lease stays valid after its last renewal. Events may have to wait this long for a
/// new leader.
const LEASE_DURATION: Duration = Duration::from_secs(10);

/// Watches the Lease until `stopping` is canceled. `identity` must be unique among all candidates.
///
/// If there are exclusive bindings, acquires the Lease whenever it is free. Releases the Lease when
/// `draining` is canceled. Stops renewing the Lease while `health` reports that the process is not
/// live.
pub async fn follow(
    forwarder: Arc<Forwarder>,
    api: Api<Lease>,
    name: String,
    identity: String,
    health: Health,
    draining: CancellationToken,
    stopping: CancellationToken,
) {
    let candidate = Candidate::new(&identity, LEASE_DURATION);
    let mut election = Election::new(api, &name, candidate, health);
    while !stopping.is_cancelled() {
        let bindings = Bindings::new(annotation(election.lease(), EXCLUSIVE));
        forwarder.set_event_limits(annotation(election.lease(), EVENT_LIMITS));
        let is_draining = draining.is_cancelled();
        let wants = !is_draining && !bindings.is_empty();
        forwarder
            .exclusive()
            .observe(bindings, election.holds(), election.other_alive());
        tokio::select! {
            () = election.changed(wants) => {}
            () = draining.cancelled(), if !is_draining => {}
            () = stopping.cancelled() => {}
        }
    }
    election.release().await;
}

/// Parses an annotation of the Lease. If it is invalid, no binding is exclusive or no Component has a
/// limit. Each event is then still delivered at least once.
fn annotation<T: DeserializeOwned + Default>(lease: Option<&Lease>, name: &str) -> T {
    let Some(text) = lease.and_then(|lease| lease.annotations().get(name)) else {
        return T::default();
    };
    let parsed = serde_json::from_str(text).inspect_err(|error| {
        tracing::warn!(%error, name, "failed to parse an annotation of the Lease");
    });
    parsed.unwrap_or_default()
}
