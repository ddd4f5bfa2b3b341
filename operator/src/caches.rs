//! Everything that an operator replica knows about the cluster.

use kube::Client;

use crate::pods::Pods;
use crate::secrets::Secrets;
use crate::store::Stores;

/// The caches from which the operator serves sidecars. They keep their content while the API server
/// is unavailable. Clones share the caches.
#[derive(Clone)]
pub struct Caches {
    /// The Dapr resources.
    pub stores: Stores,
    pub(crate) secrets: Secrets,
    pub(crate) pods: Pods,
}

impl Caches {
    /// Creates empty caches for the `watched` namespace, or for all namespaces if it is `None`.
    pub fn new(client: &Client, watched: Option<String>) -> Self {
        Self {
            stores: Stores::default(),
            secrets: Secrets::new(client.clone(), watched.clone()),
            pods: Pods::new(client.clone(), watched),
        }
    }

    /// Keeps the pods, and the Secrets that the stores reference, up to date. Never returns.
    pub async fn follow_secrets_and_pods(self) {
        Box::pin(async { tokio::join!(self.secrets.follow(&self.stores), self.pods.follow()) })
            .await;
    }
}
