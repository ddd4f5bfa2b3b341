//! Where the certificate authority is kept.

mod files;
mod secret;

use anyhow::Result;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ConfigMap, Secret as SecretObject};
use trilby_sentry_core::{
    reconcile::{Names, Observed, Plan},
    rotation::BundleEvent,
};

pub use secret::Secret;

/// A place that holds an authority.
pub enum Store {
    /// Files of this machine, with these paths.
    Files(Names),
    /// A Secret, with a public copy of the trust anchors in a `ConfigMap`.
    Secret(Secret),
}

/// The objects of a cluster as they were read: by them a write tells whether they changed
/// meanwhile.
pub(crate) type Objects = Option<Box<(SecretObject, ConfigMap)>>;

// === impl Store ===

impl Store {
    pub(crate) async fn read(&self) -> Result<(Observed, Objects)> {
        match self {
            Self::Files(paths) => {
                let (store, cluster) = (files::read(paths).await?, None);
                Ok((Observed { store, cluster }, None))
            }
            Self::Secret(secret) => secret.read().await,
        }
    }

    /// Writes what a plan wants, or nothing, if somebody else wrote since the objects were read:
    /// then it says false.
    pub(crate) async fn write(&self, plan: &Plan, read: Objects) -> Result<bool> {
        match (self, read) {
            (Self::Secret(secret), Some(read)) => secret.write(plan, *read).await,
            _ => files::write(&plan.store).map(|()| true),
        }
    }

    /// A pod whose sidecar trusts a root that has not ended, if there is one, and if services of
    /// the control plane run by that root too.
    pub(crate) async fn dependent_pod(&self, now: Timestamp) -> Result<Option<String>> {
        match self {
            Self::Files(_) => Ok(None),
            Self::Secret(secret) => secret.dependent_pod(now).await,
        }
    }

    /// Tells those who look at the objects. Failing at that is no reason to stop signing.
    pub(crate) async fn notify(&self, event: &BundleEvent) {
        if let Self::Secret(secret) = self {
            secret.notify(event).await;
        }
    }
}
