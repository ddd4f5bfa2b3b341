//! Leader election: one replica acts, the others stand by.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use kube::{Api, Client};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use trilby_runtime::{Health, Process};

use super::{Candidate, Election};

/// Others may lead this long after the last renewal. The same as in Dapr's operator.
const DURATION: Duration = Duration::from_secs(15);

/// The file in which a pod finds its namespace.
const NAMESPACE_FILE: &str = "/var/run/secrets/kubernetes.io/serviceaccount/namespace";

/// Why leadership ended or never began.
#[derive(Debug, thiserror::Error)]
pub enum LeaseError {
    /// Not in a pod, so there is no namespace to keep the Lease in.
    #[error("the namespace of the Lease {name} could not be read from {NAMESPACE_FILE}")]
    Namespace {
        /// The Lease.
        name: &'static str,
        /// Why.
        #[source]
        source: std::io::Error,
    },
    /// Another replica may lead soon; this process must end, so that it acts no more.
    #[error("leadership of the Lease {0} was lost")]
    Lost(&'static str),
}

/// Whether this replica leads. It never ceases to: losing the Lease ends the process.
#[derive(Clone, Debug)]
pub struct Leadership(watch::Receiver<bool>);

// === impl Leadership ===

impl Leadership {
    /// Stands for the Lease `name` in the pod's own namespace, in a task of `process`. Without an
    /// `election` this replica leads at once.
    pub fn new(process: &Process, client: Client, name: &'static str, election: bool) -> Self {
        let (leading, changes) = watch::channel(!election);
        if election {
            let (health, stopping) = (process.health().clone(), process.stopping());
            let electing = run_election(client, name, health, leading, stopping);
            process.spawn("leader", electing);
        }
        Self(changes)
    }

    /// A task that waits until this replica leads.
    pub fn then<F: Future<Output = ()>>(&self, task: F) -> impl Future<Output = ()> + use<F> {
        let mut leads = self.0.clone();
        async move {
            if leads.wait_for(|leads| *leads).await.is_ok() {
                task.await;
            }
        }
    }
}

/// Stands for the Lease until `stopping`, then gives it up.
///
/// # Errors
/// If the namespace can't be read, or the Lease was lost.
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

/// Stands for a Lease until `stopping`, then gives it up.
///
/// Sends `true` on `leading` when the Lease is won. It never sends `false`: losing the Lease is
/// an error, and as a supervised task that ends the process.
///
/// # Errors
/// If the Lease was lost.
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
                tracing::info!(name, "leading");
                leading.send_replace(true);
            }
            // No word to the API server: it may be why.
            (true, false) => return Err(LeaseError::Lost(name)),
            _ => {}
        }
    }
    election.release().await;
    Ok(())
}

/// Unlike that of any other replica, and of this pod's earlier lives.
fn identity() -> String {
    let host = rustix::system::uname()
        .nodename()
        .to_string_lossy()
        .into_owned();
    let nanos = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |now| now.as_nanos());
    format!("{host}_{nanos:x}")
}
