//! The inputs of one round of the rollout controller.

use jiff::{SignedDuration, Timestamp};
use trilby_crds::sidecar_rollout::SidecarRolloutSpec;
use trilby_model::rollout::Images;

use crate::{cluster::Cluster, images::selects, settings::Settings};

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

    /// Returns true if all new pods get the image that is being rolled out.
    pub(crate) fn is_image_default(self) -> bool {
        self.images.default_image() == self.settings.image.as_deref()
    }

    /// Returns true if the `ConfigMap` from which the injector reads has this round's images.
    pub(crate) fn are_images_published(self) -> bool {
        self.settings.image.is_none() || self.cluster.images() == Some(self.images)
    }

    pub(crate) fn age(self, time: Timestamp) -> SignedDuration {
        self.now.duration_since(time)
    }
}
