//! Keeps a copy of the trust bundle in a second Secret, which is in no manifest.
//!
//! A tool that replaces the chart's objects empties the trust bundle. A running sentry restores it
//! from memory, but without the copy the keys would be lost if no replica ran at that moment. The
//! trust bundle owns the copy, so deleting the trust bundle leaves no keys behind.

use anyhow::Result;
use k8s_openapi::api::core::v1::Secret as SecretObject;
use kube::Resource as _;
use trilby_sentry_core::rotation::BundleEvent;

use super::{Secret, request};

/// Name of the Secret that holds the copy.
const COPY: &str = "dapr-trust-bundle-copy";

impl Secret {
    /// Refills `secret` from the copy if it has been emptied. Returns true if the Secret must be
    /// read again, because this replica or another client has changed it.
    pub(in crate::store) async fn refill(&self, secret: &SecretObject) -> Result<bool> {
        let exists = secret.metadata.resource_version.is_some();
        if !exists || has_data(secret) || request(secret).forget {
            return Ok(false);
        }
        let copy: SecretObject = self.get(COPY).await?;
        if !has_data(&copy) {
            return Ok(false);
        }
        let refilled = SecretObject {
            data: copy.data,
            ..secret.clone()
        };
        if self.put(&refilled).await? {
            self.notify(&BundleEvent::emptied()).await;
        }
        Ok(true)
    }

    /// Makes the copy equal to `secret`, which must hold a valid trust bundle.
    pub(super) async fn update_copy(&self, secret: &SecretObject) -> Result<()> {
        // A Secret that was just recreated has no UID yet. Its creation causes another
        // reconciliation.
        let Some(owner) = secret.owner_ref(&()) else {
            return Ok(());
        };
        let current: SecretObject = self.get(COPY).await?;
        let mut desired = current.clone();
        desired.metadata.owner_references = Some(vec![owner]);
        desired.data.clone_from(&secret.data);
        if desired != current {
            // After a conflict, the replica that won has written the copy.
            self.put(&desired).await?;
        }
        Ok(())
    }
}

fn has_data(secret: &SecretObject) -> bool {
    let mut entries = secret.data.iter().flatten();
    entries.any(|(_, text)| !text.0.is_empty())
}
