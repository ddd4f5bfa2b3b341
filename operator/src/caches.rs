//! Everything that an operator replica knows about the cluster.

use std::time::Duration;

use kube::Client;

use crate::pods::Pods;
use crate::secrets::Secrets;
use crate::store::Stores;

/// Delay before the pods without the injector's label are listed. That is the longest list in most
/// clusters, and it would compete with the sidecars that reconnect to a new operator.
const UNLABELED_PODS_DELAY: Duration = Duration::from_secs(15);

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
        Box::pin(async {
            tokio::join!(
                self.secrets.follow(&self.stores),
                self.pods.follow(UNLABELED_PODS_DELAY)
            )
        })
        .await;
    }
}
