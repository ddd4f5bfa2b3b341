//! Lets a standby notice at once that the leader's process has died.
//!
//! daprd changes its hosts only when its open calls have ended, and a call of the Jobs API waits 30
//! seconds for a dead host (`pkg/runtime/scheduler/internal/clients`). A standby must therefore not
//! advertise a dead leader while it waits for the lease to expire.

use std::{future::pending, time::Duration};

use parking_lot::Mutex;
use tokio::{sync::watch, time::sleep};
use tonic::Status;
use trilby_proto::scheduler::v1::{WatchHostsRequest, scheduler_client::SchedulerClient};

use crate::security::{Security, connect_to_replica};

/// How long a standby delays its first list on a new stream. A sidecar that has lost the leader
/// reconnects at once, and must not be faster than the lookout.
pub(super) const REACTION_TIME: Duration = Duration::from_millis(100);
/// Delay between streams that the leader closes again and again.
const REDIAL_DELAY: Duration = Duration::from_millis(10);
/// Interval between attempts to connect to the leader.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Holds a stream to the advertised leader. A leader that this replica has never reached does not
/// count as lost, because sidecars may reach addresses that replicas cannot.
#[derive(Debug)]
pub(super) struct Lookout {
    security: Option<Security>,
    /// The address of the leader that has stopped accepting streams.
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

    /// Watches the advertised leader, and advertises this replica as soon as that leader is lost.
    pub(super) async fn run(
        &self,
        hosts: watch::Sender<Option<Vec<String>>>,
        own_address: &str,
    ) -> ! {
        let mut changes = hosts.subscribe();
        loop {
            let advertised = changes.borrow_and_update().clone().unwrap_or_default();
            let leader = advertised.iter().find(|address| *address != own_address);
            tokio::select! {
                biased;
                Ok(()) = changes.changed() => {}
                () = self.wait_for_loss(leader) => {
                    *self.lost.lock() = leader.cloned();
                    hosts.send_replace(Some(vec![own_address.to_owned()]));
                }
            }
        }
    }

    async fn wait_for_loss(&self, leader: Option<&String>) {
        let Some(leader) = leader else {
            return pending().await;
        };
        while let Err(status) = self.hold_stream(leader).await {
            tracing::debug!(leader, %status, "failed to watch the leader");
            sleep(RETRY_INTERVAL).await;
        }
        // A false alarm would make sidecars cancel their running jobs, so a leader is lost only if
        // it also refuses the next stream. A dead process does so at once.
        while self.hold_stream(leader).await.is_ok() {
            sleep(REDIAL_DELAY).await;
        }
        tracing::debug!(leader, "lost the connection to the leader");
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
