//! Connects this replica to the other replicas of its instance.

use std::{pin::pin, sync::Arc, time::Duration};

use futures::StreamExt;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use trilby_proxy_core::slices::Slices;
use trilby_runtime::Process;

use super::{Instance, Proxy, StartError};
use crate::{
    endpoints::service_endpoints,
    hosted::Peers,
    replicas::Replicas,
    tasks::{listen, spawn},
};

/// Maximum time for which daprd waits until its pod is among the endpoints of the instance.
const LISTING_TIMEOUT: Duration = Duration::from_secs(15);
/// Maximum time for which daprd then waits until the other replicas know its pod. It exceeds the
/// longest backoff of their watches.
const INTRODUCTION_TIMEOUT: Duration = Duration::from_secs(45);

impl Proxy {
    /// Opens the port for the other replicas.
    pub(super) fn serve_replicas(
        &self,
        replicas: Arc<Replicas>,
        process: &Process,
    ) -> Result<(), StartError> {
        // Without a token, every client could derive the key of the replicas.
        if self.config.replicas.daprd_token.as_bytes().is_empty() {
            return Ok(());
        }
        let listeners = &self.config.listeners;
        let listener = listen("replicas", &listeners.address, listeners.replica_port)?;
        let serving = replicas
            .clone()
            .serve(listener, self.until_stopped(process));
        spawn(process, "replicas", serving);
        let draining = self.draining.clone();
        process.spawn_until_stopping("subscriptions", async move {
            replicas.maintain_subscriptions(draining).await;
        });
        Ok(())
    }

    /// Follows the replicas of the instance. Returns a future that completes when they know this
    /// one.
    pub(super) fn follow_replicas(
        &self,
        instance: Instance<'_>,
        replicas: Arc<Replicas>,
        peers: Arc<Peers>,
        process: &Process,
    ) -> impl Future<Output = ()> + use<> {
        let config = &self.config;
        let service = instance.names.instance();
        let slices = Slices::new(Some(config.listeners.replica_port));
        let updates =
            service_endpoints(instance.client.clone(), &config.namespace, &service, slices);
        let own_name = config.pod.clone();
        let listed = CancellationToken::new();
        let introduction = introduce(replicas.clone(), listed.clone());
        process.spawn_until_stopping("peers", async move {
            let mut updates = pin!(updates);
            while let Some(pods) = updates.next().await {
                peers.set(&pods);
                let is_listed = pods.iter().any(|pod| *pod.name == own_name);
                replicas.set_pods(pods);
                if is_listed {
                    listed.cancel();
                }
            }
        });
        introduction
    }
}

async fn introduce(replicas: Arc<Replicas>, listed: CancellationToken) {
    if timeout(LISTING_TIMEOUT, listed.cancelled()).await.is_err() {
        tracing::warn!("failed to find this pod among the endpoints of the instance");
    }
    if timeout(INTRODUCTION_TIMEOUT, replicas.wait_until_known())
        .await
        .is_err()
    {
        tracing::warn!(
            "another replica does not know this pod; its actors may fail to save their state"
        );
    }
}
