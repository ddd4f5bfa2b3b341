//! Tells whether sidecars may still cancel their calls because the list of replicas has changed.
//!
//! daprd 1.18.12 cancels its calls when it gets a list, and repeats them
//! (`pkg/runtime/scheduler/internal/clients`). If the first call had stored a job, the second would
//! fail with `ALREADY_EXISTS`.

use std::{future::pending, time::Duration};

use tokio::{sync::watch, time::timeout};

use crate::store::Hosts;

/// The time that a sidecar gets to receive a list and to cancel its calls.
const CANCELLATION_TIME: Duration = Duration::from_millis(200);

/// Observes the list of replicas. The list is *settled* if it exists and has not changed for
/// [`CANCELLATION_TIME`].
#[derive(Clone, Debug, Default)]
pub(super) struct ListChanges {
    is_settled: watch::Sender<bool>,
}

impl ListChanges {
    /// Follows `hosts`. No list settles unless this task runs.
    pub(super) async fn follow(self, mut hosts: Hosts) -> ! {
        loop {
            while let Ok(Ok(())) = timeout(CANCELLATION_TIME, hosts.changed()).await {}
            self.is_settled.send_replace(hosts.borrow().is_some());
            if hosts.changed().await.is_err() {
                pending::<()>().await;
            }
            self.is_settled.send_replace(false);
        }
    }

    /// Waits until the list is settled.
    pub(super) async fn settled(&self) {
        // The channel cannot close, because `self` is its sender.
        let _ = self.is_settled.subscribe().wait_for(|is| *is).await;
    }
}
