//! Keeps a copy of the trust bundle in a second Secret, which is in no manifest.
//!
//! A tool that replaces the chart's objects empties the trust bundle. A running sentry restores it
//! from memory, but without the copy the keys would be lost if no replica ran at that moment.
//!
//! An outdated copy could bring back a CA that was replaced because its key was stolen. Dapr's
//! sentry does not update the copy, so the copy is owned by an empty `ConfigMap` that only Trilby's
//! chart has. Kubernetes deletes the copy when the release is uninstalled or switched to Dapr.

use anyhow::Result;
use k8s_openapi::api::core::v1::{ConfigMap, Secret as SecretObject};
use kube::{Resource as _, ResourceExt as _};
use trilby_sentry_core::rotation::BundleEvent;

use super::{Secret, request};

/// Name of the Secret that holds the copy, and of the `ConfigMap` that owns it.
const COPY: &str = "dapr-trust-bundle-copy";
/// Annotation of the copy that holds the UID of the original Secret.
const COPY_OF: &str = "trilby.dev/copy-of";

impl Secret {
    /// Refills `secret` from the copy if it has been emptied. Returns true if the Secret must be
    /// read again, because this replica or another client has changed it.
    pub(in crate::store) async fn refill(
        &self,
        secret: &SecretObject,
        published: &ConfigMap,
    ) -> Result<bool> {
        let exists = secret.metadata.resource_version.is_some();
        if !exists || has_data(secret) || request(secret).forget {
            return Ok(false);
        }
        let copy: SecretObject = self.get(COPY).await?;
        if !has_data(&copy) || is_outdated(&copy, secret, published) {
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
        let Some(uid) = secret.uid() else {
            return Ok(());
        };
        let Some(owner) = self.get::<ConfigMap>(COPY).await?.owner_ref(&()) else {
            return Ok(());
        };
        let current: SecretObject = self.get(COPY).await?;
        let mut desired = current.clone();
        desired.metadata.owner_references = Some(vec![owner]);
        desired.annotations_mut().insert(COPY_OF.to_owned(), uid);
        desired.data.clone_from(&secret.data);
        if desired != current {
            // After a conflict, the replica that won has written the copy.
            self.put(&desired).await?;
        }
        Ok(())
    }
}

/// Returns true if the Secret was deleted, or other roots were published, after `copy` was written.
fn is_outdated(copy: &SecretObject, secret: &SecretObject, published: &ConfigMap) -> bool {
    let differs = |(name, text): (&String, &String)| {
        let copied = copy.data.as_ref().and_then(|data| data.get(name));
        !text.is_empty() && copied.is_some_and(|copied| copied.0 != text.as_bytes())
    };
    copy.annotations().get(COPY_OF) != secret.metadata.uid.as_ref()
        || published.data.iter().flatten().any(differs)
}

fn has_data(secret: &SecretObject) -> bool {
    let mut entries = secret.data.iter().flatten();
    entries.any(|(_, text)| !text.0.is_empty())
}
