//! Checks the owner of existing objects, and adopts those that were restored from a backup or
//! that served the app's sidecars.

use kube::api::{ObjectMeta, Patch};
use trilby_shared_instances_core::{LocalObjectKey, Owner, Ownership};

use crate::error::{ReconcileError, failed};
use crate::reconciler::{Reconciler, merge_params};

impl Reconciler<'_> {
    /// Adopts each of `objects` that is an orphan.
    pub(crate) async fn adopt(
        &self,
        owner: &Owner,
        objects: &[LocalObjectKey],
    ) -> Result<(), ReconcileError> {
        for key in objects {
            self.claim(owner, key).await?;
        }
        Ok(())
    }

    /// Returns true if `owner` may write the object with this name. An orphan is adopted first.
    pub(crate) async fn claim(
        &self,
        owner: &Owner,
        key: &LocalObjectKey,
    ) -> Result<bool, ReconcileError> {
        let existing = self.objects(key).get_opt(&key.name).await;
        match existing.map_err(|error| failed(format!("read {key}"), error))? {
            Some(object) => self.claim_existing(owner, key, &object.metadata).await,
            None => Ok(true),
        }
    }

    /// Does the same as [`Self::claim`] for an object that has already been read.
    pub(crate) async fn claim_existing(
        &self,
        owner: &Owner,
        key: &LocalObjectKey,
        metadata: &ObjectMeta,
    ) -> Result<bool, ReconcileError> {
        let ownership = owner.ownership(metadata);
        if ownership == Ownership::Orphan {
            let params = merge_params();
            let patch = Patch::Merge(owner.adoption(metadata));
            let adopted = self.objects(key).patch(&key.name, &params, &patch).await;
            adopted.map_err(|error| failed(format!("adopt {key}"), error))?;
            tracing::info!(object = %key, "adopted an object");
        }
        Ok(ownership != Ownership::Foreign)
    }
}
