//! Checks that a pause covers all replicas.
//!
//! The commands trust that no job changes while the replica that they call is paused. That is wrong
//! if an administrator has paused only some hosts, or while the pause is being rolled out.

use std::{collections::BTreeSet, time::Duration};

use futures::future::join_all;
use tokio::time::timeout;
use tonic::Status;
use trilby_proto::scheduler::v1::{WatchHostsRequest, scheduler_client::SchedulerClient};

use crate::{
    security::{Security, connect_to_replica},
    store::{Hosts, Store},
};

/// Timeout for the call to one replica. Sidecars cannot use a replica that takes longer.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The pause of this replica, and the ways to find the other replicas.
#[derive(Clone, Debug)]
pub(crate) struct Pause {
    pub(crate) is_paused: bool,
    pub(crate) hosts: Hosts,
    pub(crate) store: Store,
    pub(crate) security: Option<Security>,
}

impl Pause {
    /// Fails with `FAILED_PRECONDITION` if this replica is paused, but another one serves sidecars.
    pub(super) async fn check(&self) -> Result<(), Status> {
        if !self.is_paused {
            return Ok(());
        }
        let mut addresses = BTreeSet::from_iter(self.hosts.borrow().clone().unwrap_or_default());
        addresses.extend(self.store.standbys());
        let calls = addresses.into_iter().map(async |address| {
            let called = timeout(TIMEOUT, self.call_as_sidecar(&address)).await;
            matches!(called, Ok(Ok(()))).then_some(address)
        });
        let serving: Vec<_> = join_all(calls).await.into_iter().flatten().collect();
        if serving.is_empty() {
            return Ok(());
        }
        Err(Status::failed_precondition(format!(
            "this replica is paused, but jobs can still change and fire at {}; pause all replicas, \
             or wait until they have restarted",
            serving.join(", ")
        )))
    }

    async fn call_as_sidecar(&self, address: &str) -> Result<(), Status> {
        let channel = connect_to_replica(address, self.security.as_ref()).await?;
        let mut client = SchedulerClient::new(channel);
        client.watch_hosts(WatchHostsRequest {}).await.map(drop)
    }
}
