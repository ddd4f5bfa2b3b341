//! Storage backends for the CA.

mod files;
mod secret;

use anyhow::Result;
use jiff::Timestamp;
use trilby_sentry_core::{
    reconcile::{Names, Observed, Plan},
    rotation::BundleEvent,
};

use secret::Objects;
pub use secret::Secret;

/// The storage backend of the CA.
pub enum Store {
    /// Local files at the given paths.
    Files(Names),
    /// A Secret, with a public copy of the trust anchors in a `ConfigMap`.
    Secret(Secret),
}

// === impl Store ===

impl Store {
    pub(crate) async fn read(&self) -> Result<(Observed, Objects)> {
        match self {
            Self::Files(paths) => {
                let store = files::read(paths).await?;
                let cluster = None;
                Ok((Observed { store, cluster }, None))
            }
            Self::Secret(secret) => secret.read().await,
        }
    }

    /// Writes the changes in `plan`. Returns false and writes nothing if the Secret has changed
    /// since it was read.
    pub(crate) async fn write(&self, plan: &Plan, objects: Objects) -> Result<bool> {
        match (self, objects) {
            (Self::Secret(secret), Some(objects)) => secret.write(plan, *objects).await,
            _ => files::write(&plan.store).map(|()| true),
        }
    }

    /// Returns the name of a pod whose sidecar trusts an unexpired root. Returns `None` if no
    /// control plane service is ready, or if the store uses files.
    pub(crate) async fn dependent_pod(&self, now: Timestamp) -> Result<Option<String>> {
        match self {
            Self::Files(_) => Ok(None),
            Self::Secret(secret) => secret.dependent_pod(now).await,
        }
    }

    /// Publishes a Kubernetes Event if the store is a Secret. A failure is only logged, so that
    /// sentry keeps signing.
    pub(crate) async fn notify(&self, event: &BundleEvent) {
        if let Self::Secret(secret) = self {
            secret.notify(event).await;
        }
    }
}
