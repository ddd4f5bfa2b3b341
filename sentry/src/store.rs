//! Storage backends for the CA.

mod changes;
mod files;
mod secret;

use anyhow::Result;
use jiff::Timestamp;
use trilby_sentry_core::{
    reconcile::{Names, Observed, Plan},
    rotation::BundleEvent,
};

pub use changes::Changes;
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

    /// Returns the time on the store's own clock, if it has one.
    pub(crate) async fn time(&self) -> Result<Option<Timestamp>> {
        match self {
            Self::Files(_) => Ok(None),
            Self::Secret(secret) => secret.time().await,
        }
    }

    /// Fails if the Secret was deleted so recently that another client may be about to create it.
    pub(crate) fn ensure_not_just_deleted(&self, objects: &Objects) -> Result<()> {
        match (self, objects) {
            (Self::Secret(secret), Some(objects)) => secret.ensure_not_just_deleted(&objects.0),
            _ => Ok(()),
        }
    }

    /// Fails if a new CA would take the place of one that may still be in use.
    pub(crate) async fn ensure_no_earlier_ca(
        &self,
        objects: &Objects,
        now: Timestamp,
    ) -> Result<()> {
        match (self, objects) {
            (Self::Secret(secret), Some(objects)) => {
                secret.ensure_no_earlier_ca(&objects.0, now).await
            }
            _ => Ok(()),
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
