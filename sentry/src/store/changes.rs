//! Detects changes that other clients make to the store.

use std::time::Duration;

use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::{Api, Client};
use tokio::time::{sleep, timeout};
use trilby_k8s::Repairs;
use trilby_runtime::FileWatch;

use super::secret::NAME;

/// The source of notifications about changes to the store.
#[derive(Debug)]
pub enum Changes {
    /// Polls the credential files.
    Files(FileWatch),
    /// Watches the Secret and the `ConfigMap`.
    Objects(Repairs),
}

// === impl Changes ===

impl Changes {
    /// Watches the trust bundle Secret and `ConfigMap` in `namespace`.
    pub fn in_cluster(client: &Client, namespace: &str) -> Self {
        let secrets = Api::namespaced(client.clone(), namespace);
        let config_maps = Api::namespaced(client.clone(), namespace);
        let secret = Repairs::of::<Secret>(secrets, NAME);
        Self::Objects(secret.and(Repairs::of::<ConfigMap>(config_maps, NAME)))
    }

    /// Waits for at most `time`, and returns true if the store has changed since the last call.
    pub(crate) async fn within(&mut self, time: Duration) -> bool {
        match self {
            Self::Files(files) => {
                sleep(time).await;
                files.changed().await
            }
            Self::Objects(repairs) => timeout(time, repairs.due()).await.is_ok(),
        }
    }
}
