//! The `WatchHosts` stream, which tells a sidecar which replicas to call.

use std::time::Duration;

use async_stream::stream;
use futures::{Stream, StreamExt};
use tokio::time::timeout;
use tonic::Status;
use trilby_proto::scheduler::v1::{Host, WatchHostsResponse};

use crate::{
    address::Dialed,
    store::{Hosts, Store},
};

/// How long a replica waits for a quorum before it redirects sidecars to other replicas. Reaching a
/// quorum at startup or after a failover normally takes less time.
pub(super) const QUORUM_TIMEOUT: Duration = Duration::from_secs(5);

/// Streams the list of replica addresses. The list is sent again only if it has changed, because
/// each new list makes the sidecar reconnect. The stream ends if this replica has no list, or only
/// one that may be outdated. The sidecar then asks any replica.
///
/// If `dialed` is set, it replaces the address of the only replica.
pub(super) fn lists(
    mut hosts: Hosts,
    store: Store,
    dialed: Option<Dialed>,
) -> impl Stream<Item = Result<WatchHostsResponse, Status>> {
    let watched = store.clone();
    let lists = stream! {
        store.confirm_hosts().await;
        let mut sent = None;
        while let Some(changed) = next_hosts(&mut hosts, sent.as_ref()).await {
            // A replica that stops lists itself twice.
            let is_alone = changed.windows(2).all(|pair| pair[0] == pair[1]);
            let dialed = dialed.as_ref().filter(|_| is_alone);
            yield Ok(list(changed.iter().map(|own| dialed.map_or(own, |dialed| &dialed.0))));
            sent = Some(changed);
        }
    };
    lists.take_until(async move { watched.isolated().await })
}

/// Waits for a list of replicas that differs from `sent`. Returns `None` if the replicas do not
/// reach a quorum in time.
pub(super) async fn next_hosts(
    hosts: &mut Hosts,
    sent: Option<&Vec<String>>,
) -> Option<Vec<String>> {
    loop {
        let agreed = timeout(QUORUM_TIMEOUT, hosts.wait_for(Option::is_some));
        let agreed = agreed.await.inspect_err(|_| {
            tracing::debug!("timed out waiting for the list of replicas");
        });
        let agreed = agreed.ok()?.ok()?.clone();
        if agreed.as_ref() != sent {
            return agreed;
        }
        hosts.changed().await.ok()?;
    }
}

fn list<'h>(hosts: impl Iterator<Item = &'h String>) -> WatchHostsResponse {
    let hosts = hosts.map(|address| Host {
        address: address.clone(),
    });
    WatchHostsResponse {
        hosts: hosts.collect(),
    }
}
