//! Leader election: one replica acts, the others stand by.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use kube::{Api, Client};
use tokio::{sync::watch, time::sleep};
use tokio_util::sync::CancellationToken;
use trilby_runtime::{Health, Process};

use super::{Candidate, Election};

/// How long a Lease stays valid after its last renewal. After this time, another replica may take
/// over. Dapr's operator uses the same value.
const DURATION: Duration = Duration::from_secs(15);

/// How long a replica leaves the Lease alone after losing it. Renewals may succeed although their
/// responses are lost. Without this pause, they would keep all other replicas from taking over.
const STANDBY_TIME: Duration = DURATION.saturating_add(Duration::from_secs(2));

/// Path of the file that contains the pod's namespace.
const NAMESPACE_FILE: &str = "/var/run/secrets/kubernetes.io/serviceaccount/namespace";

/// An error that ends leader election.
#[derive(Debug, thiserror::Error)]
pub enum LeaseError {
    /// The pod's namespace cannot be read, which happens when the process runs outside a pod. The
    /// namespace is needed to locate the Lease.
    #[error("failed to read the namespace for Lease {name} from {NAMESPACE_FILE}")]
    Namespace {
        /// The name of the Lease.
        name: &'static str,
        /// The underlying I/O error.
        #[source]
        source: std::io::Error,
    },
    /// The Lease was lost while a main loop was stalled. The process must exit, because a stalled
    /// loop cannot be canceled and another replica may become the leader soon.
    #[error("lost leadership of Lease {0} while a main loop was stalled")]
    Lost(&'static str),
}

/// Tracks whether this replica is the leader.
///
/// A leader that loses the Lease returns to standby instead of exiting. The usual cause is an outage
/// of the API server, during which a restarted process could not fill its caches again.
#[derive(Clone, Debug)]
pub struct Leadership(watch::Receiver<bool>);

// === impl Leadership ===

impl Leadership {
    /// Spawns a task of `process` that runs leader election. The election uses the Lease `name` in
    /// the pod's namespace. If `election` is false, this replica is the leader immediately.
    pub fn new(process: &Process, client: Client, name: &'static str, election: bool) -> Self {
        let (leading, changes) = watch::channel(!election);
        if election {
            let health = process.health().clone();
            let stopping = process.stopping();
            let electing = run_election(client, name, health, leading, stopping);
            process.spawn("leader", electing);
        }
        Self(changes)
    }

    /// Returns a future that runs a task while this replica is the leader.
    ///
    /// The future calls `start` each time that the replica becomes the leader, and drops the task
    /// when the replica loses the Lease. The future completes when a task completes.
    pub fn while_leading<S, F>(&self, start: S) -> impl Future<Output = ()> + use<S, F>
    where
        S: Fn() -> F,
        F: Future<Output = ()>,
    {
        let mut leads = self.0.clone();
        async move {
            while leads.wait_for(|leads| *leads).await.is_ok() {
                tokio::select! {
                    biased;
                    // Without an election, the channel is closed and this branch is disabled.
                    Ok(()) = leads.changed() => {}
                    () = start() => return,
                }
            }
        }
    }
}

/// Runs leader election in the pod's namespace until `stopping` is canceled, then releases the
/// Lease.
///
/// # Errors
/// Fails if the pod's namespace cannot be read, or the Lease is lost during a stall.
async fn run_election(
    client: Client,
    name: &'static str,
    health: Health,
    leading: watch::Sender<bool>,
    stopping: CancellationToken,
) -> Result<(), LeaseError> {
    let namespace = std::fs::read_to_string(NAMESPACE_FILE)
        .map_err(|source| LeaseError::Namespace { name, source })?;
    let api = Api::namespaced(client, namespace.trim());
    let election = Election::new(api, name, Candidate::new(&identity(), DURATION), health);
    campaign(election, name, leading, stopping).await
}

/// Competes for a Lease until `stopping` is canceled, then releases the Lease.
///
/// Sends `true` on `leading` when the Lease is acquired, and `false` when it is lost.
///
/// # Errors
/// Fails if the Lease is lost while a main loop is stalled. In a supervised task, that error makes
/// the process exit.
pub async fn campaign(
    mut election: Election,
    name: &'static str,
    leading: watch::Sender<bool>,
    stopping: CancellationToken,
) -> Result<(), LeaseError> {
    while stopping
        .run_until_cancelled(election.changed(true))
        .await
        .is_some()
    {
        let leads = election.leads();
        if leads == *leading.borrow() {
            continue;
        }
        leading.send_replace(leads);
        if leads {
            tracing::info!(name, "acquired leadership");
        } else if election.health.is_live() {
            tracing::warn!("lost leadership of Lease {name}; standing by");
            stopping.run_until_cancelled(sleep(STANDBY_TIME)).await;
        } else {
            return Err(LeaseError::Lost(name));
        }
    }
    election.release().await;
    Ok(())
}

/// Returns a holder identity that is unique across replicas and across restarts of this pod.
fn identity() -> String {
    let host = trilby_runtime::hostname();
    let nanos = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |now| now.as_nanos());
    format!("{host}_{nanos:x}")
}

#[cfg(test)]
mod tests {
    use std::{future::pending, pin::pin, sync::Arc};

    use futures::poll;

    use super::*;

    #[tokio::test]
    async fn task_runs_only_while_the_replica_leads() {
        let (leading, changes) = watch::channel(false);
        let tasks = Arc::new(());
        let start = || async {
            let _running = Arc::clone(&tasks);
            pending::<()>().await;
        };
        let mut running = pin!(Leadership(changes).while_leading(start));
        for leads in [false, true, false, true] {
            leading.send_replace(leads);
            assert!(poll!(&mut running).is_pending());
            assert_eq!(Arc::strong_count(&tasks) - 1, usize::from(leads));
        }
    }
}
