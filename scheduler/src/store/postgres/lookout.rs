//! Lets a standby notice at once that the leader's process has died.
//!
//! daprd changes its hosts only when its open calls have ended, and a call of the Jobs API waits 30
//! seconds for a dead host (`pkg/runtime/scheduler/internal/clients`). A standby must therefore not
//! advertise a dead leader while it waits for the lease to expire.

use std::{convert::Infallible, future::pending, time::Duration};

use parking_lot::Mutex;
use tokio::time::sleep;
use tonic::Status;
use trilby_proto::scheduler::v1::{WatchHostsRequest, scheduler_client::SchedulerClient};

use crate::{
    security::{Security, connect_to_replica},
    store::Hosts,
};

/// Interval between attempts to connect to the leader.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Holds a stream to the advertised leader. A leader that this replica has never reached does not
/// count as lost, because sidecars may reach addresses that replicas cannot.
#[derive(Debug)]
pub(super) struct Lookout {
    security: Option<Security>,
    /// The address of the leader whose stream has ended.
    lost: Mutex<Option<String>>,
}

impl Lookout {
    pub(super) fn new(security: Option<Security>) -> Self {
        Self {
            security,
            lost: Mutex::default(),
        }
    }

    /// Returns the address of a leader that was lost since the last call.
    pub(super) fn take_lost(&self) -> Option<String> {
        self.lost.lock().take()
    }

    /// Watches each host in `hosts` other than this replica.
    pub(super) async fn run(&self, mut hosts: Hosts, own_address: &str) -> Infallible {
        loop {
            let advertised = hosts.borrow_and_update().clone().unwrap_or_default();
            let leader = advertised.iter().find(|address| *address != own_address);
            tokio::select! {
                Ok(()) = hosts.changed() => {}
                never = self.watch(leader) => match never {},
            }
        }
    }

    async fn watch(&self, leader: Option<&String>) -> Infallible {
        let Some(leader) = leader else {
            return pending().await;
        };
        loop {
            if self.hold_stream(leader).await.is_ok() {
                *self.lost.lock() = Some(leader.clone());
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    /// Opens a stream and waits until it ends. Fails if the stream cannot be opened.
    async fn hold_stream(&self, address: &str) -> Result<(), Status> {
        let channel = connect_to_replica(address, self.security.as_ref()).await?;
        let mut client = SchedulerClient::new(channel);
        let mut lists = client.watch_hosts(WatchHostsRequest {}).await?.into_inner();
        while let Ok(Some(_)) = lists.message().await {}
        Ok(())
    }
}
