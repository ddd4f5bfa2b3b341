//! The inputs of one round of the rollout controller.

use jiff::{SignedDuration, Timestamp};
use trilby_crds::sidecar_rollout::{Restart, SidecarRolloutSpec, WorkloadRef};
use trilby_model::rollout::{Images, Scope, revision, selected_revision};

use crate::{cluster::Cluster, settings::Settings};

/// The inputs that all steps of a round read. No step changes them.
#[derive(Clone, Copy)]
pub(crate) struct Round<'a> {
    pub(crate) cluster: &'a Cluster,
    pub(crate) settings: &'a Settings,
    pub(crate) spec: &'a SidecarRolloutSpec,
    /// The images that pods can get once this round's actions have run.
    pub(crate) images: &'a Images,
    pub(crate) now: Timestamp,
}

impl<'a> Round<'a> {
    /// Returns the image that is being rolled out. It is empty if the controller only renews trust
    /// anchors.
    pub(crate) fn image(self) -> &'a str {
        self.settings.image.as_deref().unwrap_or_default()
    }

    /// Returns true if a value of the revision annotation selects the image that is being rolled out.
    pub(crate) fn is_image_selected_by(self, annotation: Option<&str>) -> bool {
        selects(annotation, self.image())
    }

    /// Returns true if the image that is being rolled out is the default for new pods.
    pub(crate) fn is_image_default(self) -> bool {
        self.images.default_image() == self.settings.image.as_deref()
    }

    /// Returns true if the `ConfigMap` from which the injector reads has this round's images.
    pub(crate) fn are_images_published(self) -> bool {
        self.settings.image.is_none() || self.cluster.images() == Some(self.images)
    }

    /// Returns the app of a workload, or `None` if the workload does not exist.
    pub(crate) fn app_of(self, owner: &'a WorkloadRef) -> Option<Scope<'a>> {
        let workload = self.cluster.workload(owner)?;
        Some(Scope::app(&owner.namespace, workload.app_id.as_deref()))
    }

    /// Returns the image that new pods of a workload get if they have this revision annotation.
    pub(crate) fn image_of(
        self,
        owner: &'a WorkloadRef,
        annotation: Option<&str>,
    ) -> Option<&'a str> {
        self.images.select(self.app_of(owner)?, annotation)
    }

    /// Returns true if the app of a workload keeps an earlier image, because it has failed before.
    pub(crate) fn keeps_image(self, owner: &'a WorkloadRef) -> bool {
        let app = self.app_of(owner);
        app.is_some_and(|app| self.images.0.contains_key(&app.key()))
    }

    /// Returns true if a restart has been in its step for longer than a broken image needs to fail.
    /// No other restart waits for the result of a slow one.
    pub(crate) fn is_slow(self, restart: &Restart) -> bool {
        let deadlines = self.settings.progress_deadline.saturating_mul(2);
        self.age(restart.since.0) > deadlines.saturating_add(self.settings.soak_time)
    }

    pub(crate) fn age(self, time: Timestamp) -> SignedDuration {
        self.now.duration_since(time)
    }
}

/// Returns true if a value of the revision annotation selects `image`.
pub(crate) fn selects(annotation: Option<&str>, image: &str) -> bool {
    annotation.is_some_and(|annotation| selected_revision(annotation) == revision(image))
}
