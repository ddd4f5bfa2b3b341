//! Keeps the `SidecarRollout`, whose status is the controller's state.

use k8s_openapi::api::core::v1::ObjectReference;
use kube::{
    Api, Client, Resource,
    api::{ApiResource, DynamicObject, ObjectMeta, PostParams},
};
use trilby_crds::sidecar_rollout::{NAME, SidecarRollout, SidecarRolloutStatus};

/// Reads and writes the `SidecarRollout`, and sends no request while it is unchanged.
pub(crate) struct Store {
    reader: Api<SidecarRollout>,
    writer: Api<DynamicObject>,
    /// The last known version.
    rollout: SidecarRollout,
    /// True if the API server may have another version than `rollout`.
    is_stale: bool,
}

impl Store {
    pub(crate) fn new(client: &Client, namespace: &str) -> Self {
        let resource = ApiResource::erase::<SidecarRollout>(&());
        Self {
            reader: Api::namespaced(client.clone(), namespace),
            writer: Api::namespaced_with(client.clone(), namespace, &resource),
            rollout: SidecarRollout::default(),
            is_stale: true,
        }
    }

    /// Handles a watch event. Returns true if a user has changed or deleted the rollout.
    pub(crate) fn observe(&mut self, observed: Option<&SidecarRollout>) -> bool {
        let identity =
            |rollout: &SidecarRollout| (rollout.metadata.uid.clone(), rollout.metadata.generation);
        let is_changed = observed.map(identity) != Some(identity(&self.rollout));
        self.is_stale |= is_changed;
        is_changed
    }

    /// Returns the current rollout. If it was deleted, creates it again with its last spec and
    /// status, so that no restart is left unsupervised.
    pub(crate) async fn get(&mut self) -> kube::Result<&SidecarRollout> {
        if self.is_stale {
            let found = self.reader.get_opt(NAME).await?;
            let stored = match found {
                Some(stored) => stored,
                None => self.create().await?,
            };
            let status = if stored.status.is_none() {
                self.rollout.status.clone()
            } else {
                None
            };
            self.rollout = SidecarRollout {
                status: stored.status.clone().or(status.clone()),
                ..stored
            };
            if let Some(status) = status {
                self.write(status).await?;
            }
            self.is_stale = false;
        }
        Ok(&self.rollout)
    }

    /// Stores a status unless it is unchanged. Fails if the spec has changed since [`Self::get`],
    /// because the status is then based on an outdated spec.
    pub(crate) async fn set_status(&mut self, status: SidecarRolloutStatus) -> kube::Result<()> {
        if self.rollout.status.as_ref() == Some(&status) {
            return Ok(());
        }
        self.write(status).await
    }

    pub(crate) fn reference(&self) -> ObjectReference {
        self.rollout.object_ref(&())
    }

    async fn create(&self) -> kube::Result<SidecarRollout> {
        let metadata = ObjectMeta {
            name: Some(NAME.to_owned()),
            ..ObjectMeta::default()
        };
        let rollout = SidecarRollout {
            metadata,
            spec: self.rollout.spec.clone(),
            status: None,
        };
        let created = self
            .writer
            .create(&PostParams::default(), &with_type(&rollout)?)
            .await?;
        Ok(SidecarRollout {
            metadata: created.metadata,
            ..rollout
        })
    }

    async fn write(&mut self, status: SidecarRolloutStatus) -> kube::Result<()> {
        let rollout = SidecarRollout {
            status: Some(status),
            ..self.rollout.clone()
        };
        let written = self
            .writer
            .replace_status(NAME, &PostParams::default(), &with_type(&rollout)?)
            .await;
        self.is_stale |= written.is_err();
        self.rollout = SidecarRollout {
            metadata: written?.metadata,
            ..rollout
        };
        Ok(())
    }
}

/// Adds `apiVersion` and `kind`, which the API server requires in a request.
fn with_type(rollout: &SidecarRollout) -> kube::Result<DynamicObject> {
    let mut object = serde_json::to_value(rollout).map_err(kube::Error::SerdeError)?;
    object["apiVersion"] = SidecarRollout::api_version(&()).into();
    object["kind"] = SidecarRollout::kind(&()).into();
    serde_json::from_value(object).map_err(kube::Error::SerdeError)
}
