//! Leader election: one replica acts, the others stand by.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use kube::{Api, Client};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use trilby_runtime::{Health, Process};

use super::{Candidate, Election};

/// How long a Lease stays valid after its last renewal. After this time, another replica may take
/// over. Dapr's operator uses the same value.
const DURATION: Duration = Duration::from_secs(15);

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
    /// The Lease was lost. The process must exit, because another replica may become the leader
    /// soon.
    #[error("lost leadership of Lease {0}")]
    Lost(&'static str),
}

/// Tracks whether this replica is the leader. A leader never returns to standby, because losing the
/// Lease makes the process exit.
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

    /// Returns a future that waits until this replica is the leader and then runs `task`.
    pub fn then<F: Future<Output = ()>>(&self, task: F) -> impl Future<Output = ()> + use<F> {
        let mut leads = self.0.clone();
        async move {
            if leads.wait_for(|leads| *leads).await.is_ok() {
                task.await;
            }
        }
    }
}

/// Runs leader election in the pod's namespace until `stopping` is canceled, then releases the
/// Lease.
///
/// # Errors
/// Fails if the pod's namespace cannot be read, or the Lease is lost.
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
/// Sends `true` on `leading` when the Lease is acquired, and never sends `false`. If the Lease is
/// lost, this function returns an error instead. In a supervised task, that error makes the process
/// exit.
///
/// # Errors
/// Fails if the Lease is lost.
pub async fn campaign(
    mut election: Election,
    name: &'static str,
    leading: watch::Sender<bool>,
    stopping: CancellationToken,
) -> Result<(), LeaseError> {
    let mut led = false;
    while stopping
        .run_until_cancelled(election.changed(true))
        .await
        .is_some()
    {
        match (led, election.leads()) {
            (false, true) => {
                led = true;
                tracing::info!(name, "acquired leadership");
                leading.send_replace(true);
            }
            // Do not try to release the Lease. An unreachable API server may be why it was lost.
            (true, false) => return Err(LeaseError::Lost(name)),
            _ => {}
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
